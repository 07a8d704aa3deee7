//! How long a signature is good.

use std::time::{Duration, SystemTime};

use http::{HeaderMap, HeaderValue, Uri};
use shoal_s3::internals::check;

/// The code with which a request is refused at 2026-01-01 00:00.
fn refusal(uri: &'static str, headers: &[(&'static str, &'static str)]) -> Option<String> {
    let mut map = HeaderMap::new();
    for (name, value) in headers {
        map.insert(*name, HeaderValue::from_static(value));
    }
    let now = SystemTime::UNIX_EPOCH + Duration::from_secs(1_767_225_600);
    check(&Uri::from_static(uri), &map, now).err().map(|error| error.code().as_str().to_owned())
}

#[test]
fn a_request_is_good_for_a_quarter_of_an_hour() {
    let at = |date| refusal("/b/k", &[("authorization", "AWS id:signature"), ("x-amz-date", date)]);
    assert_eq!(at("20260101T001400Z"), None);
    assert_eq!(at("Wed, 31 Dec 2025 23:50:00 GMT"), None);
    assert_eq!(at("Wed, 31 Dec 2025 23:50:00 +0000"), None);
    assert_eq!(at("20260101T001600Z").as_deref(), Some("RequestTimeTooSkewed"));
    assert_eq!(at("Wed, 31 Dec 2025 23:40:00 GMT").as_deref(), Some("RequestTimeTooSkewed"));
    assert_eq!(at("yesterday").as_deref(), Some("AccessDenied"));
}

#[test]
fn a_link_lasts_a_week_at_most() {
    assert_eq!(refusal("/b/k?X-Amz-Expires=604800&X-Amz-SignedHeaders=host", &[]), None);
    assert_eq!(refusal("/b/k?X-Amz-Expires=604801&X-Amz-SignedHeaders=host", &[]).as_deref(), Some("AccessDenied"));
}
