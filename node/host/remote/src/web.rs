//! Reads files from web servers, by GET alone: a signed URL allows no other method.
//!
//! A file is read in ranges if its server sends them and tells its versions apart. Any other is
//! downloaded once to the [`Spool`], and its version is the hash of its content.

mod answer;
mod spool;

use std::ops::Range;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use data_encoding::BASE64;
use object_store::client::{HttpRequest, HttpRequestBody};
use reqwest::StatusCode;
use reqwest::header::{ACCEPT_ENCODING, AUTHORIZATION, HeaderValue, LOCATION, RANGE};
use shoal_types::{Error, RemoteFile, Result, shown_url};
use url::Url;

use crate::body::Body;
use crate::context::Context;
use crate::credentials::Settings;
use crate::fault::{Fault, Refusal};
use crate::http::BodyMode;
use crate::location::{Location, Service};
use answer::WebResponse;
use spool::{BY_HASH, Download, Spool};

pub(crate) const REDIRECTS_MAX: usize = 10;

pub(crate) struct Web {
    context: Arc<Context>,
    spool: Spool,
}

impl Web {
    pub(crate) fn new(context: Arc<Context>) -> Self {
        Self { context, spool: Spool::default() }
    }

    pub(crate) async fn head(&self, location: &Location) -> Result<Option<RemoteFile>> {
        let Some(answer) = self.fetch(location, Some(0..1)).await? else { return Ok(None) };
        if let Some(file) = answer.file().filter(|file| answer.can_be_read_again(file)) {
            return Ok(Some(file));
        }
        let whole = (answer.status() == StatusCode::OK).then_some(answer);
        Ok(self.download(location, whole).await?.map(|download| self.spool.keep(download)))
    }

    /// The current version of a file, and its bytes.
    pub(crate) async fn get(&self, location: &Location) -> Result<Option<(RemoteFile, Body)>> {
        let Some(answer) = self.fetch(location, None).await? else { return Ok(None) };
        if let Some(file) = answer.file() {
            return Ok(Some((file, answer.into_body())));
        }
        let download = self.download(location, Some(answer)).await?;
        Ok(download.map(|download| (download.file.clone(), download.read(0..download.file.bytes))))
    }

    /// A range of this version of a file. The range is within the file, and not empty.
    pub(crate) async fn open(&self, location: &Location, file: &RemoteFile, range: Range<u64>) -> Result<Body> {
        let mut whole = None;
        if !file.version.starts_with(BY_HASH) && !self.spool.has(file) {
            let answer = self.fetch(location, Some(range.clone())).await?.ok_or_else(|| file.changed())?;
            if answer.contradicts(file) {
                return Err(file.changed());
            }
            // A server may send less than was asked for. The reader then asks for the rest.
            if answer.range().is_some_and(|sent| sent.start == range.start && sent.end <= range.end) {
                return Ok(answer.into_body());
            }
            whole = (answer.status() == StatusCode::OK).then_some(answer);
        }
        let slot = self.spool.slot(file);
        let download = slot.get_or_try_init(|| async {
            self.download(location, whole).await?.filter(|download| download.is(file)).ok_or_else(|| file.changed())
        });
        Ok(download.await?.read(range))
    }

    pub(crate) async fn call(&self, location: &Location) -> Result<(u16, Bytes)> {
        if location.service != Service::Web {
            let what = format!("'{}' is not the URL of a web service", shown_url(&location.url));
            return Err(Error::invalid(what, "it begins with https:// or http://"));
        }
        let (answer, settings) = self.follow(location, None, BodyMode::Buffered).await?;
        let status = answer.status().as_u16();
        let body = answer.response.into_body().bytes().await;
        Ok((status, body.map_err(|error| Fault::Other(error.to_string()).explain("read", location, &settings))?))
    }

    /// Downloads a file, from the start again if it breaks. `first` is a whole answer that is open already.
    async fn download(&self, location: &Location, mut first: Option<WebResponse>) -> Result<Option<Download>> {
        let mut backoff = self.context.backoff();
        loop {
            let answer = match first.take() {
                Some(answer) => Some(answer),
                None => self.fetch(location, None).await?,
            };
            let Some(answer) = answer else { return Ok(None) };
            let fault = match Download::of(answer, &self.context.config.spool_dir).await {
                Ok(download) => return Ok(Some(download)),
                Err(fault) => fault,
            };
            if !matches!(fault, Fault::Unreachable(_)) || !backoff.pause(Duration::ZERO).await {
                return Err(fault.explain("read", location, &Settings::default()));
            }
        }
    }

    /// The file or a part of it; `None` if there is no such file.
    async fn fetch(&self, location: &Location, range: Option<Range<u64>>) -> Result<Option<WebResponse>> {
        let is_ranged = range.is_some();
        let (answer, settings) = self.follow(location, range, BodyMode::Streamed).await?;
        match answer.status().as_u16() {
            200 => Ok(Some(answer)),
            206 | 416 if is_ranged => Ok(Some(answer)),
            404 | 410 => Ok(None),
            _ => {
                let (head, body) = answer.response.into_parts();
                let body = if head.status.is_success() { Bytes::new() } else { body.bytes().await.unwrap_or_default() };
                Err(Fault::Refused(Refusal::new(head.status, &head.headers, &body))
                    .explain("read", location, &settings))
            }
        }
    }

    /// Follows redirects. Each step passes the guard, and gets only the credential of its own URL.
    async fn follow(
        &self,
        from: &Location,
        range: Option<Range<u64>>,
        reading: BodyMode,
    ) -> Result<(WebResponse, Settings)> {
        let failed = |why: String, hint: String| Error::invalid(format!("'{}' {why}", shown_url(&from.url)), hint);
        let mut location = from.clone();
        for _ in 0..=REDIRECTS_MAX {
            let settings = self.context.settings(&location).await?;
            let mut url =
                Url::parse(&location.url).map_err(|error| failed(format!("is no URL: {error}"), String::new()))?;
            url.set_fragment(None);
            let request = request(&url, range.as_ref(), &settings)
                .ok_or_else(|| failed("has a character that cannot be sent".into(), "percent-encode it".into()))?;
            let response = self.context.http.send(request, reading).await;
            let response = response.map_err(|fault| fault.explain("read", from, &settings))?;
            let next = response.headers().get(LOCATION).filter(|_| response.status().is_redirection());
            let Some(next) = next.map(|next| url.join(&String::from_utf8_lossy(next.as_bytes()))) else {
                return Ok((WebResponse { url: from.url.clone(), response }, settings));
            };
            let next = next.ok().filter(|next| matches!(next.scheme(), "http" | "https"));
            let next = next.ok_or_else(|| failed("redirects to what is no web URL".into(), String::new()))?;
            let located = self.context.guard.locate(next.as_str());
            location = located
                .map_err(|error| failed(format!("redirects, and {error}"), error.hint()).with_code(error.code()))?;
        }
        Err(failed(format!("redirects more than {REDIRECTS_MAX} times"), "it may need a login in a browser".into()))
    }
}

/// A GET, with the credential of `settings`.
pub(crate) fn request(url: &Url, range: Option<&Range<u64>>, settings: &Settings) -> Option<HttpRequest> {
    let mut request = HttpRequest::new(HttpRequestBody::empty());
    *request.uri_mut() = url.as_str().parse().ok()?;
    let headers = request.headers_mut();
    headers.insert(ACCEPT_ENCODING, HeaderValue::from_static("identity"));
    if let Some(range) = range {
        headers.insert(RANGE, format!("bytes={}-{}", range.start, range.end - 1).parse().ok()?);
    }
    let basic = |user: &str| {
        let pair = format!("{user}:{}", settings.get("password").unwrap_or_default());
        format!("Basic {}", BASE64.encode(pair.as_bytes()))
    };
    if let Some(text) = settings.get("token").map(|token| format!("Bearer {token}")).or(settings.get("user").map(basic))
    {
        let mut value: HeaderValue = text.parse().ok()?;
        value.set_sensitive(true);
        headers.insert(AUTHORIZATION, value);
    }
    Some(request)
}
