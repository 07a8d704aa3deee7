//! The mesh time, for clients that compare timestamps with the present.

use axum::Json;
use serde::{Deserialize, Serialize};
use shoal_types::Error;

use crate::caller::AsCaller;
use crate::query::{NoParameters, QueryString};
use crate::reply::ErrorReply;

#[derive(Serialize, Deserialize)]
pub(crate) struct TimeReply {
    pub(crate) now_ms: u64,
}

/// `GET /v1/time`. Clients delete by this time, so it is the earlier one while the clocks are split evenly.
pub(crate) async fn show(
    _: QueryString<NoParameters>,
    AsCaller(peer): AsCaller,
) -> Result<Json<TimeReply>, ErrorReply> {
    let now_ms = peer.mesh_clock().upgrade().map_or(0, |clock| clock.expiry_ms());
    if now_ms == 0 {
        let why = "it has not compared its clock with another member's yet".into();
        return Err(Error::NotReady { peer: peer.id(), why }.into());
    }
    Ok(Json(TimeReply { now_ms }))
}
