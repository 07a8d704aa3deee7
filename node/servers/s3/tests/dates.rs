//! The forms of dates in headers.

use http::{HeaderMap, HeaderValue};
use shoal_s3::internals::{DELETION_CONDITION, rewrite, text};

fn rewritten(name: &'static str, value: &'static str) -> Option<String> {
    let mut headers = HeaderMap::new();
    headers.insert(name, HeaderValue::from_static(value));
    rewrite(&mut headers);
    text(&headers, name).map(String::from)
}

#[test]
fn every_form_of_a_date_is_read() {
    let usual = "Sun, 06 Nov 1994 08:49:37 GMT";
    for date in [usual, "Sunday, 06-Nov-94 08:49:37 GMT", "Sun Nov  6 08:49:37 1994", "Sun, 6 Nov 1994 09:49:37 +0100"]
    {
        assert_eq!(rewritten("if-modified-since", date).as_deref(), Some(usual), "{date}");
    }
}

#[test]
fn a_condition_that_is_no_date_is_ignored_except_on_a_deletion() {
    assert_eq!(rewritten("if-unmodified-since", "0"), None);
    assert_eq!(rewritten(DELETION_CONDITION, "0").as_deref(), Some("0"));
}
