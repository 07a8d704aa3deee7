//! What the headers of a web server's answer say about a file.

use std::ops::Range;
use std::time::{Duration, SystemTime, UNIX_EPOCH};

use futures::{StreamExt, TryStreamExt};
use object_store::client::{HttpError, HttpResponse};
use reqwest::StatusCode;
use shoal_types::{RemoteFile, shown_url};

use crate::body::Body;
use crate::fault::Fault;

/// A `Last-Modified` that is younger may be the time of the request. RFC 9110, 8.8.2.2, has this bound.
const SETTLED_AGE_MIN: Duration = Duration::from_secs(60);

/// A whole answer up to this length is always kept. A longer one is fetched when it is read, and may be streamed.
const KEPT_BYTES_MAX: u64 = 64 << 20;

pub(super) struct WebResponse {
    /// The URL that was asked for, before any redirect.
    pub(super) url: String,
    pub(super) response: HttpResponse,
}

impl WebResponse {
    pub(super) fn status(&self) -> StatusCode {
        self.response.status()
    }

    /// The file, if the headers tell both its length and its version.
    pub(super) fn file(&self) -> Option<RemoteFile> {
        let (bytes, version) = (self.file_bytes()?, self.validator()?);
        Some(RemoteFile { url: self.url.clone(), bytes, version, modified_ms: self.modified_ms() })
    }

    /// Whether a later request is likely to find the same version of `file`. A script's export gets a new one each time.
    pub(super) fn can_be_read_again(&self, file: &RemoteFile) -> bool {
        let now = self.time("date").unwrap_or_else(SystemTime::now);
        let is_dated_now = self.time("last-modified").is_some_and(|modified| modified + SETTLED_AGE_MIN > now);
        match self.status() {
            StatusCode::OK => file.bytes > KEPT_BYTES_MAX && !is_dated_now,
            _ => self.header("etag").is_some() || !is_dated_now,
        }
    }

    /// Whether the answer is from another version than `file`, or does not show that it is from that.
    pub(super) fn contradicts(&self, file: &RemoteFile) -> bool {
        self.status() == StatusCode::RANGE_NOT_SATISFIABLE
            || self.file_bytes().is_some_and(|bytes| bytes != file.bytes)
            || !file.version.is_empty() && self.validator().as_ref() != Some(&file.version)
    }

    /// The part of the file that the body holds, if that is known.
    pub(super) fn range(&self) -> Option<Range<u64>> {
        let bytes = self.file_bytes()?;
        if self.status() == StatusCode::OK {
            return Some(0..bytes);
        }
        let (first, last) = self.content_range()?.0.split_once('-')?;
        Some(first.parse().ok()?..last.parse::<u64>().ok()?.checked_add(1)?)
    }

    /// The ETag, or else the time of the last change.
    pub(super) fn validator(&self) -> Option<String> {
        self.header("etag").or(self.header("last-modified")).map(str::to_owned)
    }

    pub(super) fn modified_ms(&self) -> u64 {
        let time = self.time("last-modified");
        time.and_then(|time| time.duration_since(UNIX_EPOCH).ok()).map_or(0, |since| since.as_millis() as u64)
    }

    /// The compression that the server has put on the file, although it was asked for none.
    pub(super) fn encoding(&self) -> Option<String> {
        match self.header("content-encoding")?.to_ascii_lowercase().as_str() {
            // Some tools store a file's character set here.
            "identity" | "utf-8" | "utf8" | "binary" | "aws-chunked" => None,
            // Some servers say this of every `.gz` file. Its reader expects the compressed bytes.
            "gzip" | "x-gzip" if shown_url(&self.url).ends_with(".gz") => None,
            other => Some(other.into()),
        }
    }

    pub(super) fn into_body(self) -> Body {
        let broken = |error: HttpError| {
            Fault::within(&error)
                .unwrap_or_else(|why| Fault::Unreachable(format!("the server's answers break off: {why}")))
        };
        self.response.into_body().bytes_stream().map_err(broken).boxed()
    }

    /// The length of the whole file.
    fn file_bytes(&self) -> Option<u64> {
        match self.status() {
            _ if self.encoding().is_some() => None,
            StatusCode::OK => self.header("content-length")?.parse().ok(),
            StatusCode::PARTIAL_CONTENT => self.content_range()?.1.parse().ok(),
            _ => None,
        }
    }

    /// `("0-9", "100")` of `bytes 0-9/100`.
    fn content_range(&self) -> Option<(&str, &str)> {
        self.header("content-range")?.strip_prefix("bytes ")?.split_once('/')
    }

    fn time(&self, header: &str) -> Option<SystemTime> {
        httpdate::parse_http_date(self.header(header)?).ok()
    }

    fn header(&self, name: &str) -> Option<&str> {
        self.response.headers().get(name)?.to_str().ok().map(str::trim).filter(|value| !value.is_empty())
    }
}
