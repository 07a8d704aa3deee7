//! Text that the XML parser would skip.

use shoal_s3::internals::SkippedText;

#[test]
fn skipped_text_is_found_wherever_the_pieces_end() {
    for (document, is_taken) in [
        ("<Key>a<![CDATA[&b]]></Key>", false),
        ("<Filter> tmp/ </Filter>", false),
        ("<Key>a&lt;![CDATA[</Key>", true),
        ("<Filter>\n  <Prefix>tmp/</Prefix></Filter><Filter> </Filter>", true),
    ] {
        for bytes in [1, 4, 100] {
            let mut watched = SkippedText::default();
            let outcome = document.as_bytes().chunks(bytes).try_for_each(|piece| watched.check(piece));
            assert_eq!(outcome.is_ok(), is_taken, "{document}");
        }
    }
}
