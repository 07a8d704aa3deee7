//! The patterns of rules for other origins.

use shoal_s3::internals::matches;

#[test]
fn a_star_stands_for_any_text_between_the_two_ends() {
    assert!(matches("*", "null") && matches("https://*.example.org", "https://App.example.org"));
    for other in ["https://example.org", "http://a.example.org", "https://a.example.org.test"] {
        assert!(!matches("https://*.example.org", other), "{other}");
    }
    assert!(!matches("ab*bc", "abc") && !matches("https://a", "https://ab"));
}
