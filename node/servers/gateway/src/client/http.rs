//! Requests and answers, one by one.

use futures::future::BoxFuture;
use reqwest::{Method, RequestBuilder, Response, Url};
use serde::de::DeserializeOwned;
use shoal_types::ObjectName;

use super::address::Address;
use super::{ANSWER_TIME_MAX, Client, ClientError, Result};
use crate::reply::ErrorBody;
use crate::{GUARD_HEADER, MARK_HEADER};

/// The longest JSON answer that is read, in bytes: a page of 1,000 names of
/// 1 KiB with all that is said of each is well below, as is a job with 2,000
/// events.
pub(super) const JSON_BYTES_MAX: usize = 64 << 20;

impl Client {
    /// `/v1/` and these segments, each encoded as needed.
    pub(super) fn url(&self, segments: &[&str]) -> Url {
        let mut url = self.route.current().base.clone();
        if let Ok(mut path) = url.path_segments_mut() {
            path.clear().push("v1").extend(segments);
        }
        url
    }

    /// `/v1/KIND/BUCKET/KEY`.
    pub(super) fn object_url(&self, kind: &str, name: &ObjectName) -> Url {
        let segments: Vec<&str> = std::iter::once(kind).chain(name.as_str().split('/')).collect();
        self.url(&segments)
    }

    pub(super) fn request(&self, method: Method, url: Url) -> RequestBuilder {
        // The commands ask the guard themselves, once for all their files.
        self.http.request(method, url).header(MARK_HEADER, "1").header(GUARD_HEADER, "none")
    }

    /// A small answer, parsed.
    pub(super) async fn fetch<T: DeserializeOwned>(&self, method: Method, url: Url) -> Result<T> {
        Ok(self.fetch_with_peer(method, url).await?.0)
    }

    /// Like [`Client::fetch`], with the peer that has answered.
    pub(super) async fn fetch_with_peer<T: DeserializeOwned>(&self, method: Method, url: Url) -> Result<(T, &Address)> {
        let (body, address) =
            self.read_whole(self.request(method, url).timeout(ANSWER_TIME_MAX), JSON_BYTES_MAX).await?;
        Ok((self.decode(&body)?, address))
    }

    /// The whole answer to a request that changes nothing. If it breaks off, it is asked for once more.
    pub(super) async fn read_whole(&self, request: RequestBuilder, bytes_max: usize) -> Result<(Vec<u8>, &Address)> {
        let again = request.try_clone();
        let response = self.send(request).await?;
        let address = self.route.peer_of(response.url());
        match (self.body(response, bytes_max).await, again) {
            (Err(error), Some(again)) if error.is_peer_lost() && self.knows_other_than(address) => {
                let response = self.send(again).await?;
                let address = self.route.peer_of(response.url());
                Ok((self.body(response, bytes_max).await?, address))
            }
            (body, _) => Ok((body?, address)),
        }
    }

    /// Sends, and gives the answer once its headers are there. An error
    /// answer is the typed error in it.
    pub(super) async fn send(&self, request: RequestBuilder) -> Result<Response> {
        self.send_while(request, &|| 0).await
    }

    /// Like [`Client::send`], for a request with a body, which `sent` counts.
    ///
    /// Every request comes through here. The box keeps the code in this crate and out of each caller's.
    pub(super) fn send_while<'a>(
        &'a self,
        request: RequestBuilder,
        sent: &'a (dyn Fn() -> u64 + Sync),
    ) -> BoxFuture<'a, Result<Response>> {
        Box::pin(async move {
            let response = self.send_to_any(request.build().map_err(|error| self.lost(&error))?, sent).await?;
            if response.status().is_success() {
                return Ok(response);
            }
            let (status, address) = (response.status(), self.route.peer_of(response.url()));
            match self.parse::<ErrorBody>(response).await {
                Ok(body) => Err(self.explain_if_older(address, body.error.into_error()).await.into()),
                Err(ClientError::Strange { .. }) => Err(self.strange(format!("it answers with status {status}"))),
                Err(error) => Err(error),
            }
        })
    }

    /// All of an answer, unless it is longer than it may be.
    pub(super) async fn body(&self, mut response: Response, bytes_max: usize) -> Result<Vec<u8>> {
        let mut body = Vec::new();
        while let Some(piece) = self.next_piece(&mut response).await? {
            if body.len() + piece.len() > bytes_max {
                return Err(self.strange(format!("its answer is longer than {bytes_max} bytes")));
            }
            body.extend_from_slice(&piece);
        }
        Ok(body)
    }

    pub(super) async fn parse<T: DeserializeOwned>(&self, response: Response) -> Result<T> {
        self.decode(&self.body(response, JSON_BYTES_MAX).await?)
    }

    fn decode<T: DeserializeOwned>(&self, body: &[u8]) -> Result<T> {
        serde_json::from_slice(body).map_err(|error| self.strange(format!("its answer is not a peer's: {error}")))
    }

    pub(super) fn lost(&self, error: &reqwest::Error) -> ClientError {
        ClientError::from_http(self.address(), error)
    }

    pub(super) fn strange(&self, what: String) -> ClientError {
        ClientError::Strange { address: self.address().to_owned(), what }
    }
}
