//! The rules of signatures that s3s leaves out about time: the age of a request, and the life of a link.

use std::time::{Duration, SystemTime};

use chrono::{DateTime, NaiveDateTime};
use http::{HeaderMap, Uri};
use s3s::{S3Result, s3_error};

use crate::header;
use crate::limits::{CLOCK_SKEW_MAX, LINK_TIME_MAX};

/// Checks a request before its signature is verified.
pub fn check(uri: &Uri, headers: &HeaderMap, now: SystemTime) -> S3Result<()> {
    if header::parameter(uri, "X-Amz-SignedHeaders").is_some() {
        let seconds = header::parameter(uri, "X-Amz-Expires").and_then(|seconds| seconds.parse().ok());
        if seconds.is_none_or(|seconds| Duration::from_secs(seconds) > LINK_TIME_MAX) {
            return Err(s3_error!(AccessDenied, "X-Amz-Expires is 0 to {} seconds", LINK_TIME_MAX.as_secs()));
        }
    }
    if header::text(headers, "authorization").is_none() {
        return Ok(());
    }
    check_clock(headers, now)
}

/// Otherwise a request with a V2 signature could be repeated for ever.
fn check_clock(headers: &HeaderMap, now: SystemTime) -> S3Result<()> {
    let date = header::text(headers, "x-amz-date").or_else(|| header::text(headers, "date"));
    let Some(date) = date.and_then(parse_date) else {
        return Err(s3_error!(AccessDenied, "a signed request needs a valid x-amz-date or Date"));
    };
    let skew = now.duration_since(date).unwrap_or_else(|ahead| ahead.duration());
    if skew > CLOCK_SKEW_MAX {
        let (off, most) = (skew.as_secs().div_ceil(60), CLOCK_SKEW_MAX.as_secs() / 60);
        return Err(s3_error!(
            RequestTimeTooSkewed,
            "the clocks of client and peer are {off} minutes apart, and may be {most}: set the one that is wrong"
        ));
    }
    Ok(())
}

fn parse_date(text: &str) -> Option<SystemTime> {
    let basic = NaiveDateTime::parse_from_str(text, "%Y%m%dT%H%M%SZ").map(|date| date.and_utc().timestamp());
    let seconds = basic.or_else(|_| DateTime::parse_from_rfc2822(text).map(|date| date.timestamp())).ok()?;
    SystemTime::UNIX_EPOCH.checked_add(Duration::from_secs(seconds.try_into().ok()?))
}
