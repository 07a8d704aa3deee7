//! Serves Spark Connect: Spark's clients run their programs on the mesh.
//!
//! ```text
//! gRPC call ─▶ key, session ─▶ plan ─▶ views and uploads put in ─▶ Peer::submit ─▶ Arrow batches, or an exception
//! ```
//!
//! A request carries its whole plan. Only settings, temporary views, uploads and functions are state: they live in a
//! session, at the peer that the client talks to, with a copy in the mesh. [`router`] is served over HTTP/2 by a
//! listener of `shoal-listener`.
//!
//! This crate is internal to Shoal: any release may change its items.

mod access;
mod answer;
mod cache;
mod catalog;
mod command;
mod cursor;
mod exception;
mod grpc;
pub mod internals;
mod listings;
mod messages;
mod operation;
mod repeats;
mod runner;
mod schema_text;
mod service;
mod session;
mod show;
mod streaming;
mod tables;
mod title;

use std::time::Duration;

use axum::Router;
use shoal_listener::{Limits, LoopbackAccess};
use shoal_runtime::Peer;

use self::service::ConnectService;

/// The release of Spark whose meaning programs get.
pub const SPARK_VERSION: &str = "4.3.0";

/// Serves Spark Connect. `peer` is the owner's handle.
/// Streaming queries reach Kafka through `connector`, and run `foreachBatch` by `programs`.
pub fn router(
    peer: Peer,
    loopback: LoopbackAccess,
    connector: std::sync::Arc<dyn shoal_ports::Connector>,
    programs: Option<std::sync::Arc<dyn shoal_ports::Programs>>,
) -> Router {
    let service = ConnectService::start(peer, loopback, streaming::StreamPorts { connector, programs });
    Router::new().fallback(service::handle).with_state(service)
}

/// The limits for its listener. A program may compute for long between two rows of `toLocalIterator`.
pub fn limits() -> Limits {
    let refusal = |error| {
        let reporter = exception::ErrorReporter { long_errors: Default::default(), is_jvm: false };
        reporter.status(exception::retry_if_cut_off(error)).into_http()
    };
    Limits {
        refusal,
        stall: Duration::from_secs(10 * 60),
        stall_max: Duration::from_secs(6 * 60 * 60),
        ..Limits::default()
    }
}
