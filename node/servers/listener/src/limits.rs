//! The bounds on a listener's connections.

use std::time::Duration;

use axum::http::StatusCode;
use axum::response::{IntoResponse, Response};
use shoal_types::Error;

/// The bounds on a listener's connections.
#[derive(Debug, Clone, Copy)]
pub struct Limits {
    /// Connections served at once. Clients beyond it wait in the kernel's queue.
    pub connections: usize,
    /// How long no connection may have been admitted before the waiting clients are refused.
    pub queue: Duration,
    /// The response to a request that the peer has no room for, in the words of the face.
    pub refusal: fn(Error) -> Response,
    /// The size of a request's first line and headers. A longer head is answered with 431.
    pub head_bytes: usize,
    /// How long a TLS handshake or the head of a request may take, from its first byte.
    pub head: Duration,
    /// How long a connection may be idle. Pools of clients close theirs before, after 90 s or less.
    pub idle: Duration,
    /// How long a client may neither send nor read a body before it must give up its connection or its memory to another.
    pub stall: Duration,
    /// How long it may do so while there is room.
    pub stall_max: Duration,
    /// How long a connection is idle before it must make room: its request may be on the way.
    /// Also the interval at which the limits are checked.
    pub grace: Duration,
}

impl Default for Limits {
    fn default() -> Self {
        Self {
            connections: 512,
            queue: Duration::from_secs(3),
            refusal: |error| (StatusCode::SERVICE_UNAVAILABLE, error.to_string()).into_response(),
            head_bytes: 64 << 10,
            head: Duration::from_secs(20),
            idle: Duration::from_secs(120),
            stall: Duration::from_secs(30),
            stall_max: Duration::from_secs(600),
            grace: Duration::from_secs(1),
        }
    }
}
