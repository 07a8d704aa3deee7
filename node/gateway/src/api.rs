//! The HTTP API as a whole, which several listeners may serve.

use std::sync::{Arc, OnceLock};
use std::time::Duration;

use axum::Router;
use shoal_listener::{Limits, Tls};
use shoal_runtime::Peer;
use shoal_types::{Error, Result};

use crate::requests::RequestMeters;
use crate::{LocalAccess, routes};

/// The settings and counters of a peer's HTTP API. Clones share them.
#[derive(Clone, Default)]
pub struct Api {
    pub(crate) local_access: LocalAccess,
    pub(crate) tls: Arc<OnceLock<Tls>>,
    pub(crate) requests: Arc<RequestMeters>,
}

impl Api {
    /// # Errors
    /// [`LocalAccess::Owner`] on a system that does not tell who has opened a connection.
    pub fn new(local_access: LocalAccess) -> Result<Self> {
        if local_access == LocalAccess::Owner && !shoal_listener::can_identify_accounts() {
            return Err(Error::invalid(
                "this system does not tell which account has opened a connection",
                "--local-access owner needs Linux, with /proc mounted",
            ));
        }
        Ok(Self { local_access, ..Self::default() })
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
        Limits { stall_max: Duration::MAX, ..Limits::default() }
    }
}
