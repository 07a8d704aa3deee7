//! Requests to web hooks, behind the same guard as files.

use std::time::{Duration, SystemTime};

use bytes::Bytes;
use reqwest::header::{CONTENT_TYPE, HeaderMap, HeaderValue, LOCATION, RETRY_AFTER};
use reqwest::{Method, StatusCode};
use shoal_types::{Error, shown_url};
use tokio::time::timeout;
use url::Url;

use crate::fault::{Fault, Refusal};
use crate::location::Service;
use crate::{Dialer, web};

/// One request to a web hook.
pub struct Post<'a> {
    pub url: &'a str,
    /// The `Idempotency-Key`.
    pub key: &'a str,
    /// The `Shoal-Append`, by which a hook tells old changes from new ones.
    pub append: u64,
    pub content_type: &'static str,
    pub body: Bytes,
    /// How long the answer may take.
    pub time_max: Duration,
}

/// Why a web hook has not taken a request.
pub struct PostFailure {
    pub error: Error,
    /// Whether the server has answered 413.
    pub is_too_large: bool,
    /// What the server has asked for by `Retry-After`.
    pub pause: Duration,
}

impl From<Error> for PostFailure {
    fn from(error: Error) -> Self {
        Self { error, is_too_large: false, pause: Duration::ZERO }
    }
}

impl Dialer {
    /// Posts a body once. Only a 2xx answer is a success.
    ///
    /// Redirects that keep the method are followed. Each step passes the guard, and gets only the
    /// credential of its own URL.
    pub async fn post(&self, post: Post<'_>) -> Result<(), PostFailure> {
        let failed = |why: String, hint: &str| Error::invalid(format!("'{}' {why}", shown_url(post.url)), hint);
        let key = HeaderValue::from_str(post.key).map_err(|_| Error::bug("an idempotency key is not ASCII"))?;
        let mut location = self.0.guard.locate(post.url)?;
        for _ in 0..=web::REDIRECTS_MAX {
            let target = Url::parse(&location.url).ok().filter(|_| location.service == Service::Web);
            let mut target = target.ok_or_else(|| failed("leads to what is no web URL".into(), ""))?;
            target.set_fragment(None);
            let settings = self.0.settings(&location).await?;
            let mut request = web::request(&target, None, &settings)
                .ok_or_else(|| failed("has a character that cannot be sent".into(), "percent-encode it"))?;
            *request.method_mut() = Method::POST;
            *request.body_mut() = post.body.clone().into();
            request.headers_mut().insert(CONTENT_TYPE, HeaderValue::from_static(post.content_type));
            request.headers_mut().insert("idempotency-key", key.clone());
            request.headers_mut().insert("shoal-append", post.append.into());
            let explain = |fault: Fault| fault.explain("post to", &location, &settings);
            let answer = timeout(post.time_max, self.0.http.send_once(request)).await.map_err(|_| {
                let hint = "let it answer before it does long work, or give the sink a longer 'timeout'";
                failed(format!("gives no answer in {} s", post.time_max.as_secs()), hint)
            })?;
            let (status, headers, body) = answer.map_err(explain)?;
            if status.is_success() {
                return Ok(());
            }
            let keeps_method = matches!(status, StatusCode::TEMPORARY_REDIRECT | StatusCode::PERMANENT_REDIRECT);
            let next = headers.get(LOCATION).filter(|_| keeps_method);
            let Some(next) = next.and_then(|next| target.join(next.to_str().ok()?).ok()) else {
                if status.is_redirection() {
                    let to = headers.get(LOCATION).and_then(|to| target.join(to.to_str().ok()?).ok());
                    let to = to.map(|to| format!(" to '{}'", shown_url(to.as_str()))).unwrap_or_default();
                    let hint = "only 307 and 308 keep the rows; give the sink the URL that takes them";
                    return Err(failed(format!("redirects{to} by {status}"), hint).into());
                }
                // Hooks have no common form of errors, so the body is quoted as it is.
                let message = String::from_utf8_lossy(&body).trim().to_owned();
                return Err(PostFailure {
                    error: explain(Fault::Refused(Refusal { message, ..Refusal::new(status, &headers, &[]) })),
                    is_too_large: status == StatusCode::PAYLOAD_TOO_LARGE,
                    pause: asked_pause(&headers).unwrap_or_default(),
                });
            };
            let next = self.0.guard.locate(next.as_str());
            location =
                next.map_err(|error| failed(format!("redirects, and {error}"), &error.hint()).with_code(error.code()))?;
        }
        Err(failed(format!("redirects more than {} times", web::REDIRECTS_MAX), "").into())
    }
}

/// `Retry-After` has seconds or a date.
fn asked_pause(headers: &HeaderMap) -> Option<Duration> {
    let text = headers.get(RETRY_AFTER)?.to_str().ok()?;
    let until_date = || httpdate::parse_http_date(text).ok()?.duration_since(SystemTime::now()).ok();
    text.parse().ok().map(Duration::from_secs).or_else(until_date)
}
