//! The keys of clients.

use std::collections::BTreeSet;

use axum::Json;
use axum::body::Bytes;
use axum::extract::Path;
use axum::http::{StatusCode, header};
use axum::response::{IntoResponse, Response};
use serde::{Deserialize, Serialize};
use shoal_types::{BucketName, Error, KeyName, Rights};

use crate::caller::AsCaller;
use crate::query::{NoParameters, QueryString};
use crate::reply::ErrorReply;
use crate::view::{AdoptionView, KeyView, NewKeyView};

/// The body of `POST /v1/keys`. A misspelled limit is refused: ignored, it would give more rights than were meant.
#[derive(Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub(crate) struct KeyRequest {
    pub(crate) name: KeyName,
    pub(crate) buckets: Option<BTreeSet<BucketName>>,
    #[serde(default)]
    pub(crate) read_only: bool,
    #[serde(default)]
    pub(crate) exec: bool,
    #[serde(default)]
    pub(crate) admin: bool,
    /// How long it is valid; without it for ever.
    pub(crate) lifetime_ms: Option<u64>,
}

/// The body of `POST /v1/keys/NAME/adopt`.
#[derive(Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub(crate) struct AdoptionRequest {
    /// The key that has owned the streams.
    pub(crate) from: KeyName,
}

/// `GET /v1/key`: the key of this request, or `null` if it needed none.
pub(crate) async fn own(_: QueryString<NoParameters>, AsCaller(peer): AsCaller) -> Json<Option<KeyView>> {
    Json(peer.caller().key().map(KeyView::from))
}

/// `GET /v1/keys`.
pub(crate) async fn list(
    _: QueryString<NoParameters>,
    AsCaller(peer): AsCaller,
) -> Result<Json<Vec<KeyView>>, ErrorReply> {
    Ok(Json(peer.keys().await?.iter().map(KeyView::from).collect()))
}

/// `POST /v1/keys`: 201 with the secret, once every peer takes the key.
pub(crate) async fn create(
    _: QueryString<NoParameters>,
    AsCaller(peer): AsCaller,
    body: Bytes,
) -> Result<Response, ErrorReply> {
    let KeyRequest { name, buckets, read_only, exec, admin, lifetime_ms } =
        serde_json::from_slice(&body).map_err(|error| {
            let hint = r#"send {"name": "ada", "buckets": ["trips"], "read_only": true} as JSON"#;
            Error::invalid(format!("the body describes no key: {error}"), hint)
        })?;
    let rights = Rights { buckets, is_read_only: read_only, may_exec: exec, is_admin: admin };
    let (key, token) = peer.create_key(name, rights, lifetime_ms).await?;
    let headers = [(header::CACHE_CONTROL, "no-store")];
    Ok((StatusCode::CREATED, headers, Json(NewKeyView::new(&key, &token))).into_response())
}

/// `DELETE /v1/keys/NAME`: 204 once no peer takes the key.
pub(crate) async fn remove(
    _: QueryString<NoParameters>,
    AsCaller(peer): AsCaller,
    Path(name): Path<String>,
) -> Result<StatusCode, ErrorReply> {
    peer.remove_key(&name.parse()?).await?;
    Ok(StatusCode::NO_CONTENT)
}

/// `POST /v1/keys/NAME/adopt`: gives this key the streams and actors of another.
pub(crate) async fn adopt(
    _: QueryString<NoParameters>,
    AsCaller(peer): AsCaller,
    Path(name): Path<String>,
    body: Bytes,
) -> Result<Json<AdoptionView>, ErrorReply> {
    let AdoptionRequest { from } = serde_json::from_slice(&body).map_err(|error| {
        Error::invalid(format!("the body names no key: {error}"), r#"send {"from": "ada"} as JSON"#)
    })?;
    let adopted = peer.adopt_work(&name.parse()?, &from).await?;
    let [streams, actors] =
        [adopted.streams, adopted.actors].map(|names| names.iter().map(ToString::to_string).collect());
    Ok(Json(AdoptionView { streams, actors }))
}
