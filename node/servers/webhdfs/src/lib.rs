//! WebHDFS on a peer: the mesh's objects as a file system for Hadoop, Spark and fsspec.
//!
//! ```text
//!   request ─▶ handler: key, operation, rights ─▶ FileSystem ─▶ Peer
//!                  ▲                                  │
//!                  └──── JSON, bytes or Exception ◀───┘
//! ```
//!
//! `/BUCKET/KEY` is the object `BUCKET/KEY`. A folder exists while a name lies in it, and an empty
//! one has the marker that S3 uses. [`router`] is served by a listener of `shoal-listener`.
//!
//! This crate is internal to Shoal and may change in any release.

mod blocks;
mod checksum;
mod delete;
mod exception;
mod file_system;
mod handler;
mod listing;
mod operation;
mod parameters;
mod path;
mod read;
mod rename;
mod reply;
mod status;
mod usage;
mod write;

use std::time::Duration;

use axum::Router;
use axum::extract::State;
use axum::http::StatusCode;
use axum::response::IntoResponse;
use axum::routing::get;
use shoal_listener::Limits;
use shoal_runtime::Peer;

/// Serves WebHDFS to keys. `peer` is the owner's handle.
pub fn router(peer: Peer) -> Router {
    Router::new().route("/health", get(check_health)).fallback(handler::handle).with_state(peer)
}

/// Tells a load balancer, which has no key, whether the peer reaches a quorum.
async fn check_health(State(peer): State<Peer>) -> StatusCode {
    if peer.has_quorum().await { StatusCode::OK } else { StatusCode::SERVICE_UNAVAILABLE }
}

/// The limits for its listener. Hadoop holds a connection for each open file, and a task may
/// compute for long between two writes.
pub fn limits() -> Limits {
    Limits {
        connections: 1_024,
        refusal: |error| exception::Exception::from(error).into_response(),
        stall: Duration::from_secs(10 * 60),
        stall_max: Duration::from_secs(6 * 60 * 60),
        ..Limits::default()
    }
}
