//! Connections to brokers and requests to web hooks, behind the same guard as files.

use std::net::SocketAddr;
use std::sync::Arc;

use bytes::Bytes;
use futures::future::BoxFuture;
use reqwest::header::{CONTENT_TYPE, HeaderValue, LOCATION};
use reqwest::{Method, StatusCode};
use shoal_types::{Error, Result, shown_url};
use tokio::net::lookup_host;
use url::Url;

use crate::context::Context;
use crate::credentials::Settings;
use crate::fault::{Fault, Refusal};
use crate::guard::{Guard, host_name, permitted_addresses};
use crate::http::BodyMode;
use crate::location::Service;
use crate::{Allowed, threads, web};

/// Decides which brokers and web hooks a peer reaches, and with which credentials.
///
/// A broker is named by a URL without a path: `kafka://HOST:PORT`, `nats://…` or `mqtt://…`. A database is reached
/// in the same way, as `postgres://HOST:PORT/NAME`.
#[derive(Clone)]
pub struct Dialer(pub(crate) Arc<Context>);

impl Dialer {
    /// Whether some owner could allow this URL. It makes no request.
    pub fn check_form(url: &str) -> Result<()> {
        Guard::new(&Allowed::Everything)?.locate(url).map(drop)
    }

    /// Whether the peer's owner allows this URL. It makes no request.
    pub fn check(&self, url: &str) -> Result<()> {
        self.0.guard.locate(url).map(drop)
    }

    /// The host of a broker, and those of its addresses that may be dialled. Dial no others.
    pub async fn resolve(&self, url: &str) -> Result<(String, Vec<SocketAddr>)> {
        let origin = self.0.guard.locate(url)?.host;
        let host = host_name(&origin).trim_matches(['[', ']']);
        let authority = origin.split_once("://").map_or(origin.as_str(), |(_, authority)| authority);
        let answer = lookup_host(authority).await.map_err(|error| {
            Error::invalid(format!("the name of {origin} cannot be resolved: {error}"), "check its spelling")
        })?;
        Ok((host.to_owned(), permitted_addresses(host, answer)?))
    }

    /// The credential that is bound to a broker. It is empty if there is none.
    pub async fn login(&self, url: &str) -> Result<Login> {
        Ok(Login(self.0.settings(&self.0.guard.locate(url)?).await?))
    }

    /// Posts a body under an `Idempotency-Key`, with retries. Only a 2xx answer is a success.
    ///
    /// Redirects that keep the method are followed. Each step passes the guard, and gets only the
    /// credential of its own URL.
    pub async fn post(&self, url: &str, key: &str, content_type: &'static str, body: Bytes) -> Result<()> {
        let failed = |why: String, hint: &str| Error::invalid(format!("'{}' {why}", shown_url(url)), hint);
        let key = HeaderValue::from_str(key).map_err(|_| Error::bug("an idempotency key is not ASCII"))?;
        let mut location = self.0.guard.locate(url)?;
        for _ in 0..=web::REDIRECTS_MAX {
            let target = Url::parse(&location.url).ok().filter(|_| location.service == Service::Web);
            let mut target = target.ok_or_else(|| failed("leads to what is no web URL".into(), ""))?;
            target.set_fragment(None);
            let settings = self.0.settings(&location).await?;
            let mut request = web::request(&target, None, &settings)
                .ok_or_else(|| failed("has a character that cannot be sent".into(), "percent-encode it"))?;
            *request.method_mut() = Method::POST;
            *request.body_mut() = body.clone().into();
            request.headers_mut().insert(CONTENT_TYPE, HeaderValue::from_static(content_type));
            request.headers_mut().insert("idempotency-key", key.clone());
            let explain = |fault: Fault| fault.explain("post to", &location, &settings);
            let response = self.0.http.send(request, BodyMode::Buffered).await.map_err(explain)?;
            let (status, headers) = (response.status(), response.headers());
            if status.is_success() {
                return Ok(());
            }
            let keeps_method = matches!(status, StatusCode::TEMPORARY_REDIRECT | StatusCode::PERMANENT_REDIRECT);
            let next = headers.get(LOCATION).filter(|_| keeps_method);
            let Some(next) = next.and_then(|next| target.join(next.to_str().ok()?).ok()) else {
                return Err(explain(Fault::Refused(Refusal::new(status, headers, &[]))));
            };
            let next = self.0.guard.locate(next.as_str());
            location = next.map_err(|error| failed(format!("redirects, and {error}"), &error.hint()))?;
        }
        Err(failed(format!("redirects more than {} times", web::REDIRECTS_MAX), ""))
    }

    /// Runs `work` on the threads that talk to other systems. Dropping the returned future cancels it.
    pub fn run<T: Send + 'static>(
        work: impl Future<Output = Result<T>> + Send + 'static,
    ) -> BoxFuture<'static, Result<T>> {
        threads::run(work)
    }
}

/// The credential for a broker. It has no `Debug`, because it holds secrets.
#[derive(Clone, Default)]
pub struct Login(Settings);

impl Login {
    /// A setting such as `user` or `password`.
    pub fn get(&self, setting: &str) -> Option<&str> {
        self.0.get(setting)
    }

    /// A text from a broker or a library, cut short and without these secrets.
    pub fn scrub(&self, text: &str) -> String {
        self.0.scrub(text)
    }

    /// What to do when a broker refuses this login.
    pub fn remedy(&self) -> String {
        self.0.remedy(Service::Broker)
    }
}
