use axum::Json;
use axum::body::Bytes;
use serde::{Deserialize, Serialize};
use shoal_types::{Error, Garbage};

use crate::caller::AsCaller;
use crate::query::{NoParameters, QueryString};
use crate::reply::ErrorReply;
use crate::view::{GcView, MemberGcView};

#[derive(Debug, Default, Serialize, Deserialize)]
#[serde(deny_unknown_fields, default)]
pub(crate) struct GcRequest {
    pub(crate) dry_run: bool,
}

/// `GET /v1/gc`: what waits to be freed on this peer's disk, or `null`.
pub(crate) async fn waiting(_: QueryString<NoParameters>, AsCaller(peer): AsCaller) -> Json<Option<Garbage>> {
    Json(peer.garbage_here().await)
}

/// `POST /v1/gc`: 200 once all members have collected.
pub(crate) async fn collect(
    _: QueryString<NoParameters>,
    AsCaller(peer): AsCaller,
    body: Bytes,
) -> Result<Json<GcView>, ErrorReply> {
    let request = if body.is_empty() { Ok(GcRequest::default()) } else { serde_json::from_slice(&body) };
    let GcRequest { dry_run } = request.map_err(|error| {
        Error::invalid(format!("the body is no collection: {error}"), r#"send none, or {"dry_run": true} as JSON"#)
    })?;
    let mut found = if dry_run { peer.count_garbage().await? } else { peer.collect_garbage().await? };
    let (chunks, bytes) = found.values().fold((0, 0), |(chunks, bytes), it| (chunks + it.chunks, bytes + it.bytes));
    let members = peer.status().await?.members.into_iter().filter_map(|member| {
        let Garbage { chunks, bytes, .. } = found.remove(&member.id)?;
        Some(MemberGcView { id: member.id.to_string(), name: member.info.name, chunks, bytes })
    });
    Ok(Json(GcView { dry_run, chunks, bytes, members: members.collect() }))
}
