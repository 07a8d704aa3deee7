//! `/v1/backup`: the records of backups, in the mesh's own encoding.

use std::cmp::Ordering;

use axum::http::StatusCode;
use bytes::Bytes;
use serde::Deserialize;
use shoal_types::{Error, KeyId, RegisterKind, RegisterPlace, RegisterSpan, wire};

use super::objects::{StreamedBody, with_body};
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
    #[serde(default)]
    format: u8,
}

impl RouteParameters for PageQuery {
    const USAGE: &'static [&'static str] =
        &["kind=Object|Version|Bucket", "prefix=TEXT", "after=NAME", "after_version=N", "secrets=true", "format=N"];
}

#[derive(Debug, Deserialize)]
pub(crate) struct RestoreQuery {
    /// Whether the keys of the backup's mesh are not restored.
    #[serde(default)]
    without_keys: bool,
    /// Then the ids of those that had been revoked, separated by commas.
    #[serde(default)]
    revoked: String,
    #[serde(default)]
    format: u8,
}

impl RouteParameters for RestoreQuery {
    const USAGE: &'static [&'static str] = &["without_keys=true", "revoked=ID,…", "format=N"];
}

/// `GET /v1/backup`: a page of records.
pub(crate) async fn page(
    QueryString(query): QueryString<PageQuery>,
    AsCaller(peer): AsCaller,
) -> Result<Bytes, ErrorReply> {
    check_format(query.format)?;
    let after = query.after.map(|name| RegisterPlace { name, version: query.after_version });
    let span = RegisterSpan { kind: query.kind, prefix: query.prefix };
    Ok(wire::encode(&peer.backup_page(&span, after.as_ref(), query.secrets).await?)?)
}

/// `POST /v1/backup`: 204 once a record and its chunks are durable.
pub(crate) async fn restore(
    AsCaller(peer): AsCaller,
    query: Result<QueryString<RestoreQuery>, ErrorReply>,
    StreamedBody(body): StreamedBody,
) -> Result<StatusCode, ErrorReply> {
    with_body(body, |body| async move {
        let QueryString(query) = query?;
        check_format(query.format)?;
        let revoked: Result<Vec<KeyId>, _> = query.revoked.split_terminator(',').map(str::parse).collect();
        let revoked = revoked.map_err(|error| Error::invalid(format!("revoked has no ids of keys: {error}"), ""))?;
        peer.restore_record_with(body, query.without_keys.then_some(&revoked[..])).await?;
        Ok(StatusCode::NO_CONTENT)
    })
    .await
}

/// Refuses a client whose latest version of stored values is not this peer's.
pub(super) fn check_format(format: u8) -> Result<(), Error> {
    let hint = match format.cmp(&shoal_stored::VERSION) {
        Ordering::Equal => return Ok(()),
        Ordering::Less => "upgrade the shoal command to that release",
        Ordering::Greater => "upgrade this peer",
    };
    let release = env!("CARGO_PKG_VERSION");
    Err(Error::invalid(format!("this request needs a client of the peer's release, which is {release}"), hint))
}
