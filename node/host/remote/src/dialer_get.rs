//! Requests to the services that a connector needs, such as a schema registry.

use bytes::Bytes;
use reqwest::StatusCode;
use shoal_types::{Error, Result, shown_url};
use url::Url;

use crate::fault::{Fault, Refusal};
use crate::http::BodyMode;
use crate::location::Service;
use crate::{Dialer, web};

impl Dialer {
    /// Gets a document with retries, behind the guard and with the credential of its URL. It follows no redirect.
    ///
    /// Returns `None` for a 404 whose body `is_absent`. Any other comes from a wrong URL, and is an error.
    pub async fn get(&self, url: &str, is_absent: fn(&[u8]) -> bool) -> Result<Option<Bytes>> {
        let location = self.0.guard.locate(url)?;
        let settings = self.0.settings(&location).await?;
        let target = Url::parse(&location.url).ok().filter(|_| location.service == Service::Web);
        let request = target.and_then(|target| web::request(&target, None, &settings));
        let request = request.ok_or_else(|| Error::invalid(format!("'{}' is no web URL", shown_url(url)), ""))?;
        let explain = |fault: Fault| fault.explain("read", &location, &settings);
        let (head, body) = self.0.http.send(request, BodyMode::Buffered).await.map_err(explain)?.into_parts();
        let body = body.bytes().await.map_err(|error| explain(Fault::Other(error.to_string())))?;
        match head.status {
            status if status.is_success() => Ok(Some(body)),
            StatusCode::NOT_FOUND if is_absent(&body) => Ok(None),
            status => Err(explain(Fault::Refused(Refusal::new(status, &head.headers, &[])))),
        }
    }
}
