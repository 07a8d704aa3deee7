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

/// `PUT /v1/placement`: 200 once a majority has the choice. The layout follows.
pub(crate) async fn change(
    _: QueryString<NoParameters>,
    AsCaller(peer): AsCaller,
    body: Bytes,
) -> Result<Json<PlacementReport>, ErrorReply> {
    let request: PlacementRequest = serde_json::from_slice(&body).map_err(|error| {
        let hint = r#"send {"rule": "balanced"} or {"rule": "legacy"}, as JSON"#;
        Error::invalid(format!("the body does not name a placement rule: {error}"), hint)
    })?;
    Ok(Json(peer.set_placement_rule(request.rule).await?))
}
