//! Dates in requests, which s3s reads in one form only.
//!
//! RFC 9110 has three forms, and a condition that is no date is ignored. `Expires` is any text, such as `0`.

use std::time::SystemTime;

use chrono::DateTime;
use http::{HeaderMap, HeaderValue, Uri};
use s3s::dto::{Timestamp, TimestampFormat};

use crate::header;

const CONDITIONS: [&str; 4] = [
    "if-modified-since",
    "if-unmodified-since",
    "x-amz-copy-source-if-modified-since",
    "x-amz-copy-source-if-unmodified-since",
];

/// The condition of a deletion. It is never ignored.
pub const DELETION_CONDITION: &str = "x-amz-if-match-last-modified-time";

pub(crate) const RESPONSE_EXPIRES: &str = "response-expires";

/// The `Expires` that a request wants in its answer, if s3s cannot read it.
#[derive(Clone)]
pub(crate) struct GivenExpires(pub(crate) String);

/// Whether s3s would refuse a request for one of its dates.
pub(crate) fn has_other_form(uri: &Uri, headers: &HeaderMap) -> bool {
    let mut names = CONDITIONS.into_iter().chain([DELETION_CONDITION]);
    names.any(|name| other_form(headers, name).is_some()) || other_response_expires(uri).is_some()
}

pub(crate) fn other_response_expires(uri: &Uri) -> Option<String> {
    header::parameter(uri, RESPONSE_EXPIRES).filter(|text| parse_strictly(text).is_none()).map(String::from)
}

/// Gives conditions the form that s3s reads, and removes those that are no dates.
pub fn rewrite(headers: &mut HeaderMap) {
    for name in CONDITIONS.into_iter().chain([DELETION_CONDITION]) {
        let Some(text) = other_form(headers, name) else { continue };
        if let Some(date) = to_usual_form(&text) {
            headers.insert(name, date);
        } else if name != DELETION_CONDITION {
            headers.remove(name);
        }
    }
}

fn other_form(headers: &HeaderMap, name: &str) -> Option<String> {
    let text = String::from_utf8_lossy(headers.get(name)?.as_bytes());
    parse_strictly(&text).is_none().then(|| text.into_owned())
}

fn parse_strictly(text: &str) -> Option<Timestamp> {
    Timestamp::parse(TimestampFormat::HttpDate, text).ok()
}

fn to_usual_form(text: &str) -> Option<HeaderValue> {
    let of_mail = || DateTime::parse_from_rfc2822(text).ok().map(SystemTime::from);
    let time = httpdate::parse_http_date(text).ok().or_else(of_mail)?;
    let text = DateTime::<chrono::Utc>::from(time).format("%a, %d %b %Y %H:%M:%S GMT").to_string();
    HeaderValue::try_from(text).ok()
}
