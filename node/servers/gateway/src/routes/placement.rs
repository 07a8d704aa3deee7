use axum::Json;
use axum::body::Bytes;
use serde::Deserialize;
use shoal_types::{Error, PlacementRule};

use crate::caller::AsCaller;
use crate::query::{NoParameters, QueryString};
use crate::reply::ErrorReply;
use crate::view::PlacementReport;

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct PlacementRequest {
    rule: PlacementRule,
}

/// `GET /v1/placement`.
pub(crate) async fn show(
    _: QueryString<NoParameters>,
    AsCaller(peer): AsCaller,
) -> Result<Json<PlacementReport>, ErrorReply> {
    Ok(Json(peer.placement()?))
}

/// `PUT /v1/placement`: accepts the balanced rule, which every mesh takes by itself.
pub(crate) async fn change(
    _: QueryString<NoParameters>,
    AsCaller(peer): AsCaller,
    body: Bytes,
) -> Result<Json<PlacementReport>, ErrorReply> {
    let report = peer.placement()?;
    match serde_json::from_slice(&body) {
        Ok(PlacementRequest { rule: PlacementRule::Balanced }) => Ok(Json(report)),
        Ok(_) | Err(_) => Err(Error::invalid(
            "the only placement rule is balanced",
            "every mesh takes it by itself, so leave this request out",
        )
        .into()),
    }
}
