//! What the host decides: which servers a peer reaches, and with which credentials.

use std::net::SocketAddr;

use futures::future::BoxFuture;
use shoal_types::{Result, SecretText};

/// The guard and the named credentials of a peer.
pub trait DatabaseAccess: Send + Sync {
    /// Returns the way to `postgres://HOST:PORT/DATABASE`, if the peer's owner allows it.
    fn route(&self, url: String) -> BoxFuture<'static, Result<DatabaseRoute>>;

    /// The secrets of the mesh, which open what [`seal_password`](crate::seal_password) has made.
    fn secrets(&self) -> Vec<SecretText> {
        Vec::new()
    }
}

/// The addresses of a server and the settings of its credential. It has no `Debug`, because it holds a secret.
#[derive(Default)]
#[non_exhaustive]
pub struct DatabaseRoute {
    /// The name that its certificate must have.
    pub host: String,
    /// No others are dialled.
    pub addresses: Vec<SocketAddr>,
    pub user: Option<String>,
    pub password: Option<String>,
    /// The weakest `sslmode` that may be used.
    pub ssl_mode: Option<String>,
    /// The authorities to trust in the place of the system's, as PEM.
    pub root_certificates: Option<String>,
}
