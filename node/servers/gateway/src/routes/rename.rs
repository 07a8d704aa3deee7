use axum::body::Bytes;
use axum::http::StatusCode;
use serde::{Deserialize, Serialize};
use shoal_types::{Error, ObjectName};

use crate::caller::AsCaller;
use crate::query::{NoParameters, QueryString};
use crate::reply::ErrorReply;

/// A source, materialized view or sink that is to get another name.
#[derive(Debug, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub(crate) struct RenameRequest {
    pub(crate) from: ObjectName,
    pub(crate) to: ObjectName,
    /// Whether one of the same kind that has the new name is dropped.
    #[serde(default)]
    pub(crate) replace: bool,
}

/// `POST /v1/rename`: 204 once a live name has its new name, and the old one is gone.
pub(crate) async fn rename(
    _: QueryString<NoParameters>,
    AsCaller(peer): AsCaller,
    body: Bytes,
) -> Result<StatusCode, ErrorReply> {
    let RenameRequest { from, to, replace } = serde_json::from_slice(&body).map_err(|error| {
        Error::invalid(format!("the body is no rename: {error}"), r#"send {"from": "b/x", "to": "b/y"}, as JSON"#)
    })?;
    peer.rename_live(from, to, replace).await?;
    Ok(StatusCode::NO_CONTENT)
}
