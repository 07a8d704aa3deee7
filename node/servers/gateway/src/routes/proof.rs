use axum::extract::State;
use axum::{Extension, Json};
use serde::Deserialize;
use shoal_listener::Connection;
use shoal_runtime::Peer;
use shoal_types::Error;

use crate::proof::{ProofView, TLS_PLACE, proof};
use crate::query::{QueryString, RouteParameters};
use crate::reply::ErrorReply;

/// A client's challenge.
#[derive(Debug, Deserialize)]
pub(crate) struct ProofQuery {
    key: String,
    nonce: String,
}

impl RouteParameters for ProofQuery {
    const USAGE: &'static [&'static str] = &["key=ACCESS_KEY_ID", "nonce=TEXT"];
}

/// `GET /v1/proof?key=&nonce=`: [proves](crate::proof) that this peer holds a key. It needs none.
pub(crate) async fn prove(
    State(peer): State<Peer>,
    connection: Option<Extension<Connection>>,
    QueryString(ProofQuery { key, nonce }): QueryString<ProofQuery>,
) -> Result<Json<ProofView>, ErrorReply> {
    let Some(Extension(connection)) = connection else { return Ok(Json(ProofView { proof: None })) };
    let place = if connection.is_tls() { TLS_PLACE.to_owned() } else { connection.server().to_string() };
    match peer.access_key(&key).await {
        Ok((_, secret)) => Ok(Json(ProofView { proof: proof(&secret, &nonce, &place) })),
        Err(Error::Unauthenticated { .. }) => {
            peer.slow_down_wrong_key(Some(connection.client().ip())).await;
            Ok(Json(ProofView { proof: None }))
        }
        Err(error) => Err(error.into()),
    }
}
