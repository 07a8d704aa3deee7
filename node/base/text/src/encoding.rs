//! Looks up and detects character encodings.

use chardetng::{EncodingDetector, Iso2022JpDetection, Utf8Detection};
pub use encoding_rs::Encoding;
use encoding_rs::{UTF_8, UTF_16BE, UTF_16LE, WINDOWS_1252};
use shoal_types::{Error, Result};

/// The byte order mark.
pub const UTF_8_MARK: &[u8] = b"\xef\xbb\xbf";

/// UTF-16 without a byte order mark is detected from this many bytes.
const UTF_16_SAMPLE_BYTES: usize = 1 << 10;

/// Returns the length of a text's UTF-8 byte order mark, or 0 if it has none.
pub fn mark_bytes(text: &[u8]) -> usize {
    if text.starts_with(UTF_8_MARK) { UTF_8_MARK.len() } else { 0 }
}

/// Looks an encoding up by its name in the [Encoding Standard](https://encoding.spec.whatwg.org/), Python or Windows.
pub fn find(name: &str) -> Result<&'static Encoding> {
    let label = name.trim().to_ascii_lowercase().replace(['_', ' '], "-");
    let label = match label.as_str() {
        "latin-9" => "iso-8859-15",
        "ansi" => "windows-1252",
        "utf-8-sig" | "utf8-sig" => "utf-8",
        "utf16" | "utf16-le" => "utf-16le",
        "utf16-be" => "utf-16be",
        "cp932" => "shift_jis",
        "cp936" => "gbk",
        "cp949" => "euc-kr",
        "cp950" => "big5",
        other => other,
    };
    let mut labels = [name, label, &label.replace('-', "")].map(str::to_owned).into_iter();
    labels.find_map(|label| Encoding::for_label_no_replacement(label.as_bytes())).ok_or_else(|| {
        Error::invalid(
            format!("there is no encoding '{name}'"),
            "for example 'utf-8', 'utf-16', 'latin-1', 'windows-1252', 'windows-1250', 'shift-jis', 'gb18030'",
        )
    })
}

/// Detects the encoding from a file's first bytes. The default is UTF-8.
///
/// UTF-16 is detected by its byte order mark, or by a zero in every other byte. Windows-1252, which includes
/// Latin-1, is detected by the letters that it would produce.
pub fn detect(head: &[u8]) -> &'static Encoding {
    if let Some((marked, _)) = Encoding::for_bom(head) {
        return marked;
    }
    let sample = &head[..head.len().min(UTF_16_SAMPLE_BYTES) & !1];
    let zeros = |first: usize| sample.iter().skip(first).step_by(2).filter(|byte| **byte == 0).count();
    match (zeros(0), zeros(1)) {
        (0, odd) if sample.len() >= 4 && odd * 4 > sample.len() => UTF_16LE,
        (even, 0) if sample.len() >= 4 && even * 4 > sample.len() => UTF_16BE,
        // Detection confuses the other encodings too often.
        _ => guess_legacy_encoding(head).filter(|guess| *guess == WINDOWS_1252).unwrap_or(UTF_8),
    }
}

/// Returns the name of the encoding that an error suggests for a text that cannot be decoded.
pub fn suggest(text: &[u8]) -> String {
    guess_legacy_encoding(text).unwrap_or(WINDOWS_1252).name().to_ascii_lowercase()
}

/// Returns `None` for UTF-8, even with some broken characters or a truncated last one.
fn guess_legacy_encoding(text: &[u8]) -> Option<&'static Encoding> {
    std::str::from_utf8(text).err()?.error_len()?;
    text.utf8_chunks().all(|chunk| chunk.valid().is_ascii()).then(|| {
        let mut detector = EncodingDetector::new(Iso2022JpDetection::Deny);
        detector.feed(text, false);
        detector.guess(None, Utf8Detection::Deny)
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn texts_of_western_europe_are_recognised() {
        for text in ["name,city\nMüller,Köln\n", "id,name\n1,José\n", "a\nx – 5 €\n", "a\n20°C\n"] {
            assert_eq!(detect(&WINDOWS_1252.encode(text).0), WINDOWS_1252, "{text}");
            assert_eq!(detect(text.as_bytes()), UTF_8, "{text}");
        }
        let polish = encoding_rs::WINDOWS_1250.encode("nazwa\nŁódź\nKraków\nGdańsk\n").0;
        assert_eq!((detect(&polish), suggest(&polish).as_str()), (UTF_8, "windows-1250"));
        assert_eq!(detect("Grüße, \u{fffd}".as_bytes()), UTF_8);
        assert_eq!(detect(b"Gr\xc3\xbc\xc3\x9fe and one \xfc\n"), UTF_8);
        assert_eq!(detect(&"Süd".as_bytes()[..2]), UTF_8);
    }

    #[test]
    fn encodings_have_the_names_that_people_know() {
        for (names, wanted) in [
            ("latin-1,Latin 1,Latin1,ISO-8859-1,windows-1252,cp1252,ANSI", "windows-1252"),
            ("UTF8,utf_8,utf-8-sig", "UTF-8"),
            ("utf-16,UTF16,utf-16le", "UTF-16LE"),
            ("cp932,Shift_JIS,shift-jis", "Shift_JIS"),
            ("cp949,ks_c_5601-1987", "EUC-KR"),
            ("CP1250", "windows-1250"),
        ] {
            names.split(',').for_each(|name| assert_eq!(find(name).unwrap().name(), wanted, "{name}"));
        }
        assert!(matches!(find("klingon"), Err(Error::Invalid { .. })));
    }
}
