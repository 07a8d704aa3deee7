//! The gateway: the HTTP API on loopback.

use std::io::ErrorKind;
use std::net::SocketAddr;
use std::sync::Arc;

use axum::Extension;
use shoal_listener::Listener;
pub use shoal_listener::Serving;
use shoal_runtime::Peer;
use shoal_types::{Error, Result};

use crate::Api;
use crate::token_file::{TOKENS_VAR, TokenFile};

/// A gateway that listens and does not serve yet: the peer wants to know its
/// address before it starts. Connections that come early wait.
pub struct Gateway {
    listener: Listener,
}

impl Gateway {
    /// Listens on `address`; port 0 takes a free one. Any address but a
    /// loopback one is refused, and so is a port in use.
    pub async fn bind(address: SocketAddr) -> Result<Self> {
        if !address.ip().is_loopback() {
            return Err(Error::invalid(
                format!("the gateway cannot listen on {address}: it speaks plain HTTP, and so serves loopback only"),
                format!("serve other machines with TLS and keys: --https {}", SocketAddr::new(address.ip(), 7443)),
            ));
        }
        let listener = Listener::bind(address, None).await.map_err(|error| {
            let hint = match error.kind() {
                ErrorKind::AddrInUse => {
                    "another peer may run here (shoal status); or take a free port: --gateway 127.0.0.1:0"
                }
                _ => "choose another address: --gateway 127.0.0.1:PORT",
            };
            Error::invalid(format!("the gateway cannot listen on {address}: {error}"), hint)
        })?;
        Ok(Self { listener })
    }

    /// Where it listens, the port being the real one.
    pub fn address(&self) -> SocketAddr {
        self.listener.address()
    }

    /// Serves `peer` with the settings of `api`, until stopped.
    ///
    /// # Errors
    /// The owner is recognized by a token, and its file cannot be written.
    pub fn serve(self, api: &Api, peer: Peer) -> Result<Serving> {
        let mut router = api.router(peer.clone());
        if let Some(token) = api.loopback.token() {
            let file = TokenFile::create(self.address(), token).map_err(|error| {
                let hint = format!("name a private folder in {TOKENS_VAR}, for the peer and for its clients");
                Error::invalid(format!("cannot store the token for this account's clients: {error}"), hint)
            })?;
            // The file lasts as long as the router.
            router = router.layer(Extension(Arc::new(file)));
        }
        Ok(self.listener.serve(router, Api::limits(), peer.client_budget()))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn an_address_that_others_could_reach_is_refused() {
        for address in ["0.0.0.0:0", "[::]:0", "10.0.0.1:7480"] {
            let error = Gateway::bind(address.parse().unwrap()).await.err().unwrap();
            assert!(error.to_string().contains("loopback only"), "{error}");
            assert!(error.hint().contains("--https"), "{}", error.hint());
        }
    }

    #[tokio::test]
    async fn a_port_in_use_is_named_with_a_way_out() {
        let first = Gateway::bind("127.0.0.1:0".parse().unwrap()).await.unwrap();
        let error = Gateway::bind(first.address()).await.err().unwrap();
        assert!(error.to_string().contains(&first.address().to_string()), "{error}");
        assert!(error.hint().contains("--gateway"), "{}", error.hint());
    }
}
