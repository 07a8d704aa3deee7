//! Finds out who asks. A handler gets the peer only as [`AsCaller`], held to that caller's rights.
//!
//! The router has no state, so there is no other way to a [`Peer`]. Only the route of proofs has one of its own.

use axum::extract::{FromRequestParts, Request, State};
use axum::http::header::{AUTHORIZATION, USER_AGENT};
use axum::http::request::Parts;
use axum::http::{HeaderMap, Method, StatusCode};
use axum::middleware::Next;
use axum::response::Response;
use shoal_listener::{Connection, LoopbackAccess, OTHER_ACCOUNTS_HINT};
use shoal_runtime::Peer;
use shoal_types::{Error, Result};

use crate::reply::ErrorReply;
use crate::token_file::TOKEN_HEADER;

/// How a peer calls itself when it reads a URL for a query.
const PEER_AGENT: &str = "shoal/";

/// Who may ask as the owner may also ask with the lesser rights of a key, by its access key id. A job's process does.
const ON_BEHALF: &str = "as:";

/// The routes that tell how a peer is. They answer at once, also while it looks for its mesh.
const REPORTS: [&str; 3] = ["/v1/status", "/v1/loops", "/metrics"];

const SEND_A_KEY: &str = "use one by: shoal login URL, by SHOAL_KEY, or by the header 'Authorization: Bearer KEY'; \
                          the peer's owner makes one with: shoal key new NAME";

/// A handle on the peer with the rights of the request's sender.
#[derive(Clone)]
pub(crate) struct AsCaller(pub(crate) Peer);

impl<S: Sync> FromRequestParts<S> for AsCaller {
    type Rejection = ErrorReply;

    async fn from_request_parts(parts: &mut Parts, _: &S) -> Result<Self, ErrorReply> {
        parts.extensions.get().cloned().ok_or_else(|| Error::bug("a route that needs no key asks for the peer").into())
    }
}

/// Refuses a request without a caller, unless it asks for what is public. Every refusal of a key is audited.
pub(crate) async fn identify(
    State((peer, access)): State<(Peer, LoopbackAccess)>,
    request: Request,
    next: Next,
) -> Result<Response, ErrorReply> {
    let (mut parts, body) = request.into_parts();
    if is_public(&parts.method, parts.uri.path()) {
        return Ok(next.run(Request::from_parts(parts, body)).await);
    }
    if !REPORTS.contains(&parts.uri.path()) {
        peer.await_mesh().await;
    }
    let connection = parts.extensions.get::<Connection>();
    let peer = match bearer(&parts.headers) {
        Some(token) if let Some(id) = token.strip_prefix(ON_BEHALF) => {
            check_keyless(connection, &parts.headers, &access).await?;
            peer.as_caller(peer.access_key(id).await?.0)
        }
        Some(token) => match connection {
            // The dashboard sends the local token as it does a key.
            Some(connection) if access.admits(connection, Some(token)).await => peer,
            _ => peer.authenticate(token, connection.map(|connection| connection.client().ip())).await?,
        },
        None => check_keyless(connection, &parts.headers, &access).await.map(|()| peer)?,
    };
    parts.extensions.insert(AsCaller(peer.clone()));
    let (method, uri) = (parts.method.clone(), parts.uri.clone());
    let response = next.run(Request::from_parts(parts, body)).await;
    if response.status() == StatusCode::FORBIDDEN {
        peer.audit_refusal(method.as_str(), uri.path());
    }
    Ok(response)
}

/// The page's own files, the authority's certificate and proofs: a client needs them before it can send a key.
fn is_public(method: &Method, path: &str) -> bool {
    (method == Method::GET || method == Method::HEAD)
        && (path == "/" || path.starts_with("/page/") || path == "/v1/authority" || path == "/v1/proof")
}

/// The key of a request. Other schemes are meant for a proxy in front of the gateway.
pub(crate) fn bearer(headers: &HeaderMap) -> Option<&str> {
    let (scheme, token) = headers.get(AUTHORIZATION)?.as_bytes().split_at_checked("bearer".len())?;
    scheme.eq_ignore_ascii_case(b"bearer").then(|| str::from_utf8(token).unwrap_or_default().trim())
}

/// Checks that a request without a key may act as the peer's owner.
async fn check_keyless(connection: Option<&Connection>, headers: &HeaderMap, access: &LoopbackAccess) -> Result<()> {
    // Only the owner reaches the socket of a private gateway.
    let Some(connection) = connection else { return Ok(()) };
    if connection.is_tls() {
        return Err(Error::unauthenticated("this peer wants a key", SEND_A_KEY));
    }
    // Otherwise any key that may read URLs could have a peer ask here in the owner's name.
    if headers.get(USER_AGENT).is_some_and(|agent| agent.as_bytes().starts_with(PEER_AGENT.as_bytes())) {
        let hint = "name the object instead, or store a key for this URL: shoal credentials add NAME URL token=KEY";
        return Err(Error::unauthenticated("a query reads a gateway's URLs only with a key", hint));
    }
    let token = access.token().and(headers.get(TOKEN_HEADER)).and_then(|token| token.to_str().ok());
    if access.admits(connection, token).await {
        return Ok(());
    }
    let what = match access.token() {
        Some(_) => format!("this peer wants a key, or its owner's token for {}", connection.server()),
        None => "this peer wants a key from other accounts".into(),
    };
    Err(Error::unauthenticated(what, format!("{SEND_A_KEY}; {OTHER_ACCOUNTS_HINT}")))
}

#[cfg(test)]
mod tests {
    use axum::http::HeaderValue;

    use super::*;

    #[test]
    fn whatever_is_sent_as_a_bearer_token_is_checked_as_a_key() {
        for (header, token) in [
            (&b"Bearer abc"[..], Some("abc")),
            (b"bearer  abc ", Some("abc")),
            (b"Bearer", Some("")),
            (b"Bearer \xff", Some("")),
            (b"Basic YTpi", None),
            (b"", None),
        ] {
            let headers = HeaderMap::from_iter([(AUTHORIZATION, HeaderValue::from_bytes(header).unwrap())]);
            assert_eq!(bearer(&headers), token, "{header:?}");
        }
    }
}
