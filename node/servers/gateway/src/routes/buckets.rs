use axum::Json;
use axum::body::Bytes;
use axum::extract::Path;
use shoal_types::{BucketChange, BucketName, Error};

use crate::caller::AsCaller;
use crate::query::{NoParameters, QueryString};
use crate::reply::ErrorReply;
use crate::view::BucketView;

/// `GET /v1/buckets`: those that somebody has given settings.
pub(crate) async fn list(
    _: QueryString<NoParameters>,
    AsCaller(peer): AsCaller,
) -> Result<Json<Vec<BucketView>>, ErrorReply> {
    let buckets = peer.buckets().await?;
    Ok(Json(buckets.iter().map(|(name, settings)| BucketView::new(name, settings)).collect()))
}

/// `GET /v1/buckets/NAME`.
pub(crate) async fn show(
    _: QueryString<NoParameters>,
    AsCaller(peer): AsCaller,
    Path(name): Path<String>,
) -> Result<Json<BucketView>, ErrorReply> {
    let name = BucketName::new(name)?;
    let settings = peer.bucket(name.clone()).await?;
    Ok(Json(BucketView::new(&name, &settings)))
}

/// `PATCH /v1/buckets/NAME`: 200 once every put follows.
pub(crate) async fn change(
    _: QueryString<NoParameters>,
    AsCaller(peer): AsCaller,
    Path(name): Path<String>,
    body: Bytes,
) -> Result<Json<BucketView>, ErrorReply> {
    let name = BucketName::new(name)?;
    let change: BucketChange = serde_json::from_slice(&body).map_err(|error| {
        Error::invalid(
            format!("the body is no change of a bucket: {error}"),
            r#"send {"history_s": 86400, "replicas": 2, "write_copies": 1}, or some of them, as JSON"#,
        )
    })?;
    let settings = peer.change_bucket(name.clone(), change).await?;
    Ok(Json(BucketView::new(&name, &settings)))
}
