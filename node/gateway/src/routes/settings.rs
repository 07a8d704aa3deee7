use axum::Json;
use axum::body::Bytes;
use serde::{Deserialize, Serialize};
use shoal_types::Error;

use crate::caller::AsCaller;
use crate::query::{NoParameters, QueryString};
use crate::reply::ErrorReply;
use crate::view::SettingsView;

#[derive(Debug, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub(crate) struct SettingsRequest {
    pub(crate) repair_delay_s: u64,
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
    let SettingsRequest { repair_delay_s } = serde_json::from_slice(&body).map_err(|error| {
        let hint = r#"send {"repair_delay_s": 43200}, as JSON"#;
        Error::invalid(format!("the body is no change of settings: {error}"), hint)
    })?;
    Ok(Json(peer.set_repair_delay(repair_delay_s).await?.into()))
}
