//! Health checks, for load balancers and containers. They have no key, and learn only a status.

use http::{HeaderMap, Method, StatusCode, Uri};
use shoal_runtime::Peer;

/// What a check asks.
#[derive(Clone, Copy)]
pub(crate) enum HealthCheck {
    /// Whether the process answers.
    Live,
    /// Whether the peer reaches a quorum.
    Ready,
}

impl HealthCheck {
    /// A signed request is never a check, so no bucket is hidden. Many set-ups have MinIO's paths built in.
    pub(crate) fn of(method: &Method, uri: &Uri, headers: &HeaderMap) -> Option<Self> {
        if !matches!(*method, Method::GET | Method::HEAD)
            || uri.query().is_some()
            || headers.contains_key("authorization")
        {
            return None;
        }
        match uri.path() {
            "/health/live" | "/minio/health/live" => Some(Self::Live),
            "/health" | "/health/ready" | "/minio/health/ready" | "/minio/health/cluster" => Some(Self::Ready),
            _ => None,
        }
    }

    pub(crate) async fn answer(self, peer: &Peer) -> StatusCode {
        let is_healthy = match self {
            Self::Live => true,
            Self::Ready => peer.has_quorum().await,
        };
        if is_healthy { StatusCode::OK } else { StatusCode::SERVICE_UNAVAILABLE }
    }
}
