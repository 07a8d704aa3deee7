//! A read-only S3 server on loopback that delays and counts its answers.
//!
//! Every folder of its bucket has the files of one local directory. It checks no signature, and its listings are empty.

use std::fs::File;
use std::ops::Range;
use std::os::unix::fs::FileExt;
use std::path::PathBuf;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use axum::Router;
use axum::body::Body;
use axum::extract::State;
use axum::http::header::{ACCEPT_RANGES, CONTENT_LENGTH, CONTENT_RANGE, ETAG, LAST_MODIFIED, RANGE};
use axum::http::{HeaderMap, Method, StatusCode, Uri};
use axum::response::{IntoResponse, Response};
use axum::serve::ListenerExt;
use shoal_cli::failure::Failure;
use shoal_types::{Credential, SecretText};
use tokio::net::TcpListener;
use tokio::task::JoinHandle;

use super::report::Cost;

pub(super) const BUCKET: &str = "tpch";

const EMPTY_LISTING: &str = "<ListBucketResult><IsTruncated>false</IsTruncated></ListBucketResult>";

/// Dropping the server stops it.
pub(super) struct S3Server {
    /// Host and port.
    pub(super) address: String,
    bucket: Arc<Bucket>,
    task: JoinHandle<std::io::Result<()>>,
}

struct Bucket {
    dir: PathBuf,
    delay: Duration,
    requests: AtomicU64,
    bytes: AtomicU64,
}

impl S3Server {
    pub(super) async fn start(dir: PathBuf, delay: Duration) -> Result<Self, Failure> {
        let failed = |error| Failure::request(format!("cannot start the S3 server: {error}"), "");
        let listener = TcpListener::bind("127.0.0.1:0").await.map_err(failed)?;
        let address = listener.local_addr().map_err(failed)?.to_string();
        // Nagle's algorithm would add a delay of its own.
        let listener = listener.tap_io(|stream| _ = stream.set_nodelay(true));
        let bucket = Arc::new(Bucket { dir, delay, requests: AtomicU64::new(0), bytes: AtomicU64::new(0) });
        let router = Router::new().fallback(answer).with_state(Arc::clone(&bucket));
        Ok(Self { address, bucket, task: tokio::spawn(async move { axum::serve(listener, router).await }) })
    }

    /// The settings by which a mesh reaches the server, whatever the environment says.
    pub(super) fn credential(&self) -> Credential {
        let endpoint = format!("http://{}", self.address);
        let settings =
            [("endpoint", &*endpoint), ("region", "us-east-1"), ("access_key_id", "any"), ("secret_access_key", "any")];
        let settings = settings.map(|(key, value)| (key.to_owned(), SecretText::new(value)));
        Credential { name: "bench".into(), scope: format!("s3://{BUCKET}"), settings: settings.into() }
    }

    /// Returns what was asked for since the last call, as the cost of a query that took `seconds`.
    pub(super) fn take_cost(&self, seconds: f64) -> Cost {
        let Bucket { requests, bytes, .. } = &*self.bucket;
        Cost { seconds, requests: requests.swap(0, Ordering::Relaxed), bytes: bytes.swap(0, Ordering::Relaxed) }
    }
}

impl Drop for S3Server {
    fn drop(&mut self) {
        self.task.abort();
    }
}

async fn answer(State(bucket): State<Arc<Bucket>>, method: Method, uri: Uri, headers: HeaderMap) -> Response {
    bucket.requests.fetch_add(1, Ordering::Relaxed);
    tokio::time::sleep(bucket.delay).await;
    if uri.query().is_some_and(|query| query.contains("list-type=")) {
        return EMPTY_LISTING.into_response();
    }
    let read = tokio::task::spawn_blocking(move || bucket.read(&method, uri.path(), &headers)).await;
    read.ok().flatten().unwrap_or_else(|| StatusCode::NOT_FOUND.into_response())
}

impl Bucket {
    /// Answers a `GET` or `HEAD` of a file. `None` if there is no such file.
    fn read(&self, method: &Method, path: &str, headers: &HeaderMap) -> Option<Response> {
        let name = path.rsplit('/').next().filter(|name| name.ends_with(".parquet"))?;
        let file = File::open(self.dir.join(name)).ok()?;
        let length = file.metadata().ok()?.len();
        let asked = headers.get(RANGE).and_then(|range| parse_range(range.to_str().ok()?, length));
        let mut response = Response::builder()
            .header(ETAG, format!("\"{}\"", blake3::hash(path.as_bytes())))
            .header(LAST_MODIFIED, "Wed, 01 Jan 2025 00:00:00 GMT")
            .header(ACCEPT_RANGES, "bytes");
        if let Some(Range { start, end }) = &asked {
            let part = format!("bytes {start}-{}/{length}", end - 1);
            response = response.status(StatusCode::PARTIAL_CONTENT).header(CONTENT_RANGE, part);
        }
        let Range { start, end } = asked.unwrap_or(0..length);
        let mut body = vec![0; if method == Method::HEAD { 0 } else { usize::try_from(end - start).ok()? }];
        file.read_exact_at(&mut body, start).ok()?;
        self.bytes.fetch_add(body.len() as u64, Ordering::Relaxed);
        response.header(CONTENT_LENGTH, end - start).body(Body::from(body)).ok()
    }
}

/// Parses a `Range` header of one range. `None` if it names no byte of the file.
fn parse_range(header: &str, length: u64) -> Option<Range<u64>> {
    let range = match header.strip_prefix("bytes=")?.split_once('-')? {
        ("", suffix) => length.saturating_sub(suffix.parse().ok()?)..length,
        (first, "") => first.parse().ok()?..length,
        (first, last) => first.parse().ok()?..last.parse::<u64>().ok()?.saturating_add(1).min(length),
    };
    (!range.is_empty()).then_some(range)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_range_is_clamped_to_the_file() {
        let ranges = ["bytes=2-4", "bytes=2-99", "bytes=7-", "bytes=-3", "bytes=-99", "bytes=10-", "rows=1-2"];
        let expected = [Some(2..5), Some(2..10), Some(7..10), Some(7..10), Some(0..10), None, None];
        assert_eq!(ranges.map(|header| parse_range(header, 10)), expected);
    }
}
