//! `/v1/backup`: the records of backups, in the mesh's own encoding.

use axum::body::Body;
use axum::http::StatusCode;
use bytes::Bytes;
use serde::Deserialize;
use shoal_types::{RegisterKind, RegisterPlace, RegisterSpan, wire};

use super::objects::with_body;
use crate::caller::AsCaller;
use crate::query::{QueryString, RouteParameters};
use crate::reply::ErrorReply;

/// The query of a page.
#[derive(Debug, Deserialize)]
pub(crate) struct PageQuery {
    kind: RegisterKind,
    #[serde(default)]
    prefix: String,
    after: Option<String>,
    #[serde(default)]
    after_version: u64,
    #[serde(default)]
    secrets: bool,
}

impl RouteParameters for PageQuery {
    const USAGE: &'static [&'static str] =
        &["kind=Object|Version|Bucket", "prefix=TEXT", "after=NAME", "after_version=N", "secrets=true"];
}

#[derive(Debug, Deserialize)]
pub(crate) struct RestoreQuery {
    /// Whether the keys of the backup's mesh are not restored.
    #[serde(default)]
    without_keys: bool,
}

impl RouteParameters for RestoreQuery {
    const USAGE: &'static [&'static str] = &["without_keys=true"];
}

/// `GET /v1/backup`: a page of records.
pub(crate) async fn page(
    QueryString(query): QueryString<PageQuery>,
    AsCaller(peer): AsCaller,
) -> Result<Bytes, ErrorReply> {
    let after = query.after.map(|name| RegisterPlace { name, version: query.after_version });
    let span = RegisterSpan { kind: query.kind, prefix: query.prefix };
    Ok(wire::encode(&peer.backup_page(&span, after.as_ref(), query.secrets).await?)?)
}

/// `POST /v1/backup`: 204 once a record and its chunks are durable.
pub(crate) async fn restore(
    AsCaller(peer): AsCaller,
    query: Result<QueryString<RestoreQuery>, ErrorReply>,
    body: Body,
) -> Result<StatusCode, ErrorReply> {
    with_body(body, |body| async move {
        peer.restore_record_with(body, query?.0.without_keys).await?;
        Ok(StatusCode::NO_CONTENT)
    })
    .await
}
