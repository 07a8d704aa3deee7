//! The HTTP API as a whole, which several listeners may serve.

use std::sync::{Arc, OnceLock};
use std::time::Duration;

use axum::Router;
use axum::response::IntoResponse;
use shoal_listener::{Limits, LoopbackAccess, Tls};
use shoal_runtime::Peer;

use crate::reply::ErrorReply;
use crate::requests::RequestMeters;
use crate::{LocalAccess, routes};

/// The settings and counters of a peer's HTTP API. Clones share them.
#[derive(Clone)]
pub struct Api {
    pub(crate) loopback: LoopbackAccess,
    pub(crate) tls: Arc<OnceLock<Tls>>,
    pub(crate) requests: Arc<RequestMeters>,
}

impl Default for Api {
    fn default() -> Self {
        Self::new(LocalAccess::default())
    }
}

impl Api {
    pub fn new(local_access: LocalAccess) -> Self {
        let loopback = match local_access {
            LocalAccess::All => LoopbackAccess::All,
            LocalAccess::Owner => LoopbackAccess::owner(),
            LocalAccess::Token => LoopbackAccess::new_token(),
        };
        Self { loopback, tls: Arc::default(), requests: Arc::default() }
    }

    /// The rule for clients without a key, which the peer's other listeners share.
    pub fn loopback_access(&self) -> &LoopbackAccess {
        &self.loopback
    }

    /// The setting that is in effect.
    pub(crate) fn local_access(&self) -> LocalAccess {
        match self.loopback {
            LoopbackAccess::All => LocalAccess::All,
            LoopbackAccess::Owner => LocalAccess::Owner,
            LoopbackAccess::Token(_) => LocalAccess::Token,
        }
    }

    /// Lets clients fetch the authority that has issued the certificate of `tls`.
    pub fn show_authority_of(&self, tls: Tls) {
        self.tls.get_or_init(|| tls);
    }

    /// The routes, for a [`Listener`](shoal_listener::Listener). Over TLS each request needs a key.
    pub fn router(&self, peer: Peer) -> Router {
        routes::router(peer, self.clone())
    }

    /// The bounds for that listener. While there is room a body may pause for any time, as in
    /// `tail -f log | shoal put` or `shoal cat | less`.
    pub fn limits() -> Limits {
        Limits {
            stall_max: Duration::MAX,
            refusal: |error| ErrorReply::from(error).into_response(),
            ..Limits::default()
        }
    }
}
