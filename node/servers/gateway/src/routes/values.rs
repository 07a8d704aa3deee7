//! `/v1/values`: the results that calls have left on the peers.

use axum::body::Body;
use axum::extract::Path;
use axum::http::StatusCode;
use bytes::Bytes;
use shoal_types::{Error, Result};

use crate::caller::AsCaller;
use crate::job_options::parse_id;
use crate::query::{NoParameters, QueryString};
use crate::reply::ErrorReply;

pub(crate) async fn read(
    _: QueryString<NoParameters>,
    AsCaller(peer): AsCaller,
    Path((owner, value, holder)): Path<(String, String, String)>,
) -> Result<Body, ErrorReply> {
    Ok(Body::from_stream(peer.read_value(parse_id(&holder)?, parse_id(&owner)?, parse_id(&value)?).await?))
}

/// The body lists the values that go.
pub(crate) async fn release(
    _: QueryString<NoParameters>,
    AsCaller(peer): AsCaller,
    Path(owner): Path<String>,
    body: Bytes,
) -> Result<StatusCode, ErrorReply> {
    let listed: Vec<&str> = serde_json::from_slice(&body)
        .map_err(|error| Error::invalid(format!("the body is no list of values: {error}"), ""))?;
    peer.release_values(parse_id(&owner)?, Some(listed.into_iter().map(parse_id).collect::<Result<_>>()?)).await?;
    Ok(StatusCode::NO_CONTENT)
}

pub(crate) async fn release_all(
    _: QueryString<NoParameters>,
    AsCaller(peer): AsCaller,
    Path(owner): Path<String>,
) -> Result<StatusCode, ErrorReply> {
    peer.release_values(parse_id(&owner)?, None).await?;
    Ok(StatusCode::NO_CONTENT)
}
