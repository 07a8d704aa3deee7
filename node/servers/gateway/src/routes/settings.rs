use axum::Json;
use axum::body::Bytes;
use serde::{Deserialize, Serialize};
use shoal_types::Error;

use crate::caller::AsCaller;
use crate::query::{NoParameters, QueryString};
use crate::reply::ErrorReply;
use crate::view::SettingsView;

#[derive(Debug, Default, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub(crate) struct SettingsRequest {
    pub(crate) repair_delay_s: Option<u64>,
    pub(crate) site_repair_bytes_per_second: Option<u64>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) auto_vacuum: Option<bool>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) peer_repair_bytes_per_second: Option<u64>,
}

/// `GET /v1/settings`.
pub(crate) async fn show(
    _: QueryString<NoParameters>,
    AsCaller(peer): AsCaller,
) -> Result<Json<SettingsView>, ErrorReply> {
    Ok(Json(peer.settings().await?.into()))
}

/// `PATCH /v1/settings`: 200 once the live peers have them.
pub(crate) async fn change(
    _: QueryString<NoParameters>,
    AsCaller(peer): AsCaller,
    body: Bytes,
) -> Result<Json<SettingsView>, ErrorReply> {
    let invalid = |why: String| {
        let hint = r#"send {"repair_delay_s": 43200} or {"site_repair_bytes_per_second": 1000000}, as JSON"#;
        Error::invalid(format!("the body is no change of settings: {why}"), hint)
    };
    let request: SettingsRequest = serde_json::from_slice(&body).map_err(|error| invalid(error.to_string()))?;
    let rates = (request.site_repair_bytes_per_second, request.peer_repair_bytes_per_second);
    let settings = match (request.repair_delay_s, rates, request.auto_vacuum) {
        (Some(seconds), (None, None), None) => peer.set_repair_delay(seconds).await?,
        (None, (Some(rate), None), None) => peer.set_site_repair_rate(rate).await?,
        (None, (None, Some(rate)), None) => peer.set_peer_repair_rate(rate).await?,
        (None, (None, None), Some(is_on)) => peer.set_auto_vacuum(is_on).await?,
        _ => return Err(invalid("it must have exactly one setting".into()).into()),
    };
    Ok(Json(settings.into()))
}
