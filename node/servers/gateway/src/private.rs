//! A gateway for the one program that started this process.

use std::path::Path;

use shoal_runtime::Peer;
use shoal_types::{Error, Result};
use tokio::net::UnixListener;

use crate::{Api, LocalAccess};

/// Listens on a Unix socket. Only users who may enter its directory reach it, so
/// it may serve a peer that reads local files. A port is open to every user of
/// the machine.
pub struct PrivateGateway {
    listener: UnixListener,
}

impl PrivateGateway {
    /// Listens at `path`, where nothing is yet.
    pub fn bind(path: &Path) -> Result<Self> {
        let listener = UnixListener::bind(path).map_err(|error| {
            let hint = "the path may be too long for a socket; name a shorter directory with TMPDIR=DIR";
            Error::invalid(format!("cannot listen at {}: {error}", path.display()), hint)
        })?;
        Ok(Self { listener })
    }

    /// Serves `peer` until the future is dropped.
    pub async fn serve(self, peer: Peer) -> Result<()> {
        // The permissions of the socket's directory keep other accounts out.
        let served = axum::serve(self.listener, Api::new(LocalAccess::All).router(peer)).await;
        served.map_err(|error| Error::bug(format!("the gateway failed: {error}")))
    }
}
