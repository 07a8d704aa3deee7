//! Finds out who calls.

use http::HeaderMap;
use http::header::AUTHORIZATION;
use shoal_listener::{Connection, LoopbackAccess, OTHER_ACCOUNTS_HINT};
use shoal_runtime::Peer;
use shoal_types::{Error, Result};

/// Clients send unknown parameters of their address as headers. Unlike `token`, it does not make them use TLS.
const KEY_HEADER: &str = "x-shoal";

const KEY_HINT: &str = "put it into the address: sc://HOST:PORT/;use_ssl=true;token=KEY, or on loopback \
                        sc://HOST:PORT/;x-shoal=KEY; the peer's owner makes one with: shoal key new NAME";

/// Returns a handle with the rights of a call's sender.
pub(crate) async fn admit(
    owner: &Peer,
    loopback: &LoopbackAccess,
    connection: &Connection,
    headers: &HeaderMap,
) -> Result<Peer> {
    let token = token(headers);
    if loopback.admits(connection, token).await {
        return Ok(owner.clone());
    }
    if let Some(token) = token {
        return owner.authenticate(token, Some(connection.client().ip())).await;
    }
    if connection.is_tls() {
        return Err(Error::unauthenticated("this peer wants a key", KEY_HINT));
    }
    let hint = format!("{KEY_HINT}; {OTHER_ACCOUNTS_HINT}");
    Err(Error::unauthenticated("this peer wants a key from other accounts", hint))
}

/// Other schemes of authorization are meant for a proxy in front of the peer.
fn token(headers: &HeaderMap) -> Option<&str> {
    let bearer = || {
        let (scheme, token) = headers.get(AUTHORIZATION)?.as_bytes().split_at_checked("bearer".len())?;
        scheme.eq_ignore_ascii_case(b"bearer").then_some(token)
    };
    let token = headers.get(KEY_HEADER).map(|token| token.as_bytes()).or_else(bearer)?;
    Some(str::from_utf8(token).unwrap_or_default().trim())
}
