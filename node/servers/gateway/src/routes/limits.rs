use axum::Json;
use axum::body::Bytes;
use axum::extract::Path;
use shoal_runtime::Peer;
use shoal_types::{BucketLimits, BucketName, Error, LimitsChange};

use crate::caller::AsCaller;
use crate::query::{NoParameters, QueryString};
use crate::reply::ErrorReply;
use crate::view::LimitsView;

/// `GET /v1/limits`: the buckets that have some. They are not measured.
pub(crate) async fn list(
    _: QueryString<NoParameters>,
    AsCaller(peer): AsCaller,
) -> Result<Json<Vec<LimitsView>>, ErrorReply> {
    Ok(Json(peer.all_limits().await?.into_iter().map(|(name, limits)| LimitsView::new(&name, limits)).collect()))
}

/// `GET /v1/limits/NAME`.
pub(crate) async fn show(
    _: QueryString<NoParameters>,
    AsCaller(peer): AsCaller,
    Path(name): Path<String>,
) -> Result<Json<LimitsView>, ErrorReply> {
    let name = BucketName::new(name)?;
    measured(&peer, &name, peer.limits(&name).await?).await
}

/// `PATCH /v1/limits/NAME`: 200 once every write follows.
pub(crate) async fn change(
    _: QueryString<NoParameters>,
    AsCaller(peer): AsCaller,
    Path(name): Path<String>,
    body: Bytes,
) -> Result<Json<LimitsView>, ErrorReply> {
    let name = BucketName::new(name)?;
    let change: LimitsChange = serde_json::from_slice(&body).map_err(|error| {
        Error::invalid(
            format!("the body is no change of limits: {error}"),
            r#"send {"quota_bytes": 1000000, "prefix": "tmp/", "objects_s": 86400}, or some of them, as JSON"#,
        )
    })?;
    measured(&peer, &name, peer.change_limits(&name, &change).await?).await
}

async fn measured(peer: &Peer, name: &BucketName, limits: BucketLimits) -> Result<Json<LimitsView>, ErrorReply> {
    let used_bytes = if limits.quota_bytes.is_some() { Some(peer.used_bytes(name).await?) } else { None };
    Ok(Json(LimitsView { used_bytes, ..LimitsView::new(name, limits) }))
}
