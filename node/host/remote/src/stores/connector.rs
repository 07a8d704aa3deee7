//! Carries the requests of `object_store` through [`Http`].
//!
//! It also acts on what the library does not pass on: the reason of a refusal, and which
//! entries are folders.

use std::sync::Arc;

use async_trait::async_trait;
use object_store::ClientOptions;
use object_store::client::{
    HttpClient, HttpConnector, HttpError, HttpErrorKind, HttpRequest, HttpResponse, HttpService,
};
use reqwest::header::{ACCEPT_ENCODING, HeaderValue};
use reqwest::{Method, StatusCode};

use super::odd_keys::escape_keys;
use crate::fault::{Fault, Refusal, element};
use crate::http::{BodyMode, Clients, Http};

#[derive(Debug, Clone)]
pub(super) struct Connector {
    pub(super) http: Arc<Http>,
    pub(super) clients: Arc<Clients>,
    pub(super) server: Server,
}

/// What answers the requests of a [`Connector`].
#[derive(Debug, Clone)]
pub(super) enum Server {
    Store,
    /// Google's store, with the project that is billed if the requester pays.
    GoogleStore(Option<HeaderValue>),
    TokenService,
}

impl HttpConnector for Connector {
    fn connect(&self, _: &ClientOptions) -> object_store::Result<HttpClient> {
        Ok(HttpClient::new(self.clone()))
    }
}

#[async_trait]
impl HttpService for Connector {
    async fn call(&self, request: HttpRequest) -> Result<HttpResponse, HttpError> {
        // The library does not retry an error of this kind, and `Http` has done that already.
        self.send(request).await.map_err(|fault| HttpError::new(HttpErrorKind::Unknown, fault))
    }
}

impl Connector {
    pub(super) async fn send(&self, mut request: HttpRequest) -> Result<HttpResponse, Fault> {
        let mut query = request.uri().query().unwrap_or_default().split('&');
        let is_listing = query.any(|pair| matches!(pair, "list-type=2" | "comp=list"));
        let is_read = matches!(*request.method(), Method::GET | Method::HEAD) && !is_listing;
        if let Server::GoogleStore(project) = &self.server {
            // Otherwise Google unpacks a file with `Content-Encoding: gzip`, and sends neither its length nor ranges.
            if is_read {
                request.headers_mut().insert(ACCEPT_ENCODING, HeaderValue::from_static("gzip"));
            }
            if let Some(project) = project {
                request.headers_mut().insert("x-goog-user-project", project.clone());
            }
        }
        let reading = if is_read { BodyMode::Streamed } else { BodyMode::Buffered };
        let response = self.http.send_by(&self.clients, request, reading).await?;
        let status = response.status();
        if status.is_success() && !is_listing {
            let header = |name: &str| response.headers().get(name).map(|value| value.as_bytes());
            let is_folder = header("x-ms-meta-hdi_isfolder").is_some_and(|value| value.eq_ignore_ascii_case(b"true"));
            return if is_read && is_folder { Err(Fault::Missing) } else { Ok(response) };
        }
        let (head, body) = response.into_parts();
        let body = body.bytes().await.map_err(|error| Fault::Other(error.to_string()))?;
        if status.is_success() {
            let page = checked_page(&String::from_utf8_lossy(&body))?;
            return Ok(HttpResponse::from_parts(head, page.into()));
        }
        let refusal = Refusal::new(status, &head.headers, &body);
        Err(match status {
            _ if matches!(self.server, Server::TokenService) => Fault::Refused(refusal),
            StatusCode::NOT_FOUND if !refusal.lacks_bucket() && !is_listing => Fault::Missing,
            StatusCode::PRECONDITION_FAILED if is_read => Fault::Changed,
            StatusCode::PRECONDITION_FAILED | StatusCode::NOT_MODIFIED if !refusal.code.starts_with("Lease") => {
                Fault::Exists
            }
            StatusCode::CONFLICT if matches!(refusal.code.as_str(), "BlobAlreadyExists" | "PathAlreadyExists" | "") => {
                Fault::Exists
            }
            _ => Fault::Refused(refusal),
        })
    }
}

/// A page of a listing without the entries whose names end in a slash, which would be taken for files.
/// Its odd keys are escaped.
///
/// It fails for a page that would be taken for a shorter listing than there is.
fn checked_page(xml: &str) -> Result<String, Fault> {
    let root = xml.trim_end().rsplit('<').next().unwrap_or_default();
    let is_closed = root.starts_with('/') && root.ends_with('>') || root.ends_with("/>");
    if !is_closed || !["ListBucket", "ListObjects", "EnumerationResults"].iter().any(|name| root.contains(name)) {
        return Err(Fault::Other(
            "the server's answer is not a whole listing; is its endpoint that of a store?".into(),
        ));
    }
    if element(xml, "IsTruncated") == Some("true") && element(xml, "NextContinuationToken").is_none_or(str::is_empty) {
        return Err(Fault::Other("the server cuts the listing short, and gives no token to continue it".into()));
    }
    let (open, close, name) =
        if root.contains("Enumeration") { ("<Blob>", "</Blob>", "Name") } else { ("<Contents>", "</Contents>", "Key") };
    let mut page = String::with_capacity(xml.len());
    for part in xml.split_inclusive(close) {
        page += match part.split_once(open) {
            Some((before, entry)) if element(entry, name).is_some_and(|key| key.ends_with('/')) => before,
            _ => part,
        };
    }
    // A page has its own `Prefix` too, which is not looked at.
    let names: &[&str] = if name == "Name" { &["<Name>"] } else { &["<Key>", "<Prefix>"] };
    Ok(names.iter().fold(page, |page, opening| escape_keys(&page, opening)))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_page_loses_its_folder_markers_and_is_never_taken_for_a_shorter_one() {
        let entry = |key: &str| format!("<Contents><Key>{key}</Key><Size>0</Size></Contents>");
        let page = |entries: String| format!("<ListBucketResult><Name>b</Name>{entries}</ListBucketResult>\n");
        let whole = page(entry("a/") + &entry("a/x") + &entry("b/"));
        assert_eq!(checked_page(&whole).unwrap(), page(entry("a/x")));
        for end in 0..whole.trim_end().len() {
            assert!(checked_page(&whole[..end]).is_err(), "{}", &whole[..end]);
        }
        assert!(checked_page(&page("<IsTruncated>true</IsTruncated>".into())).is_err());
        assert!(checked_page("<html><body>Welcome</body></html>").is_err());
    }
}
