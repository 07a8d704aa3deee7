//! The platforms of the peers that run programs, for clients that choose compiled packages.

use std::collections::BTreeMap;

use axum::Json;
use shoal_messages::HostPlatform;

use crate::caller::AsCaller;
use crate::query::{NoParameters, QueryString};

/// `GET /v1/platforms`, by peer id.
pub(crate) async fn list(
    _: QueryString<NoParameters>,
    AsCaller(peer): AsCaller,
) -> Json<BTreeMap<String, HostPlatform>> {
    let platforms = peer.program_platforms().await;
    Json(platforms.into_iter().map(|(id, platform)| (id.to_string(), platform)).collect())
}
