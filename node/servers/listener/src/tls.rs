//! The certificate that a peer presents. It can be replaced while the peer serves.

use std::sync::Arc;

use rustls::ServerConfig;
use rustls::crypto::aws_lc_rs;
use rustls::pki_types::pem::PemObject;
use rustls::pki_types::{CertificateDer, PrivateKeyDer};
use shoal_types::{Error, Result};
use tokio::sync::{Notify, watch};
use tokio_rustls::TlsAcceptor;

use crate::Protocol;

/// Chooses the cryptography for all TLS in this process. Call it first in `main`:
/// rustls panics without a choice if libraries have enabled two providers.
pub fn install_crypto_provider() {
    // It fails only if one is installed already.
    let _ = aws_lc_rs::default_provider().install_default();
}

/// A certificate chain with its private key.
#[derive(Clone)]
pub struct Identity {
    http1: Arc<ServerConfig>,
    http2: Arc<ServerConfig>,
    /// It names no protocol.
    plain: Arc<ServerConfig>,
    /// The certificate of the mesh's authority as PEM, if that has issued the chain.
    pub(crate) authority: Option<String>,
}

impl Identity {
    /// From a chain, the server's own certificate first, and its key.
    pub fn from_pem(chain: &[u8], key: &[u8]) -> Result<Self> {
        let chain: Vec<_> = CertificateDer::pem_slice_iter(chain).collect::<Result<_, _>>().unwrap_or_default();
        if chain.is_empty() {
            return Err(Error::invalid("the certificate is not PEM", "it begins with -----BEGIN CERTIFICATE-----"));
        }
        // The parser's message may quote the key.
        let key = PrivateKeyDer::from_pem_slice(key).map_err(|_| {
            Error::invalid(
                "the private key is not PEM, or has a password",
                "it begins with -----BEGIN PRIVATE KEY-----",
            )
        })?;
        let config = ServerConfig::builder_with_provider(Arc::new(aws_lc_rs::default_provider()))
            .with_safe_default_protocol_versions()
            .and_then(|config| config.with_no_client_auth().with_single_cert(chain, key))
            .map_err(|error| {
                let hint = "the key must be that of the first certificate in the file";
                Error::invalid(format!("the certificate and its key cannot be used: {error}"), hint)
            })?;
        let offering = |protocol: &[u8]| {
            let mut config = config.clone();
            config.alpn_protocols = vec![protocol.to_vec()];
            Arc::new(config)
        };
        Ok(Self { http1: offering(b"http/1.1"), http2: offering(b"h2"), plain: Arc::new(config), authority: None })
    }

    /// The certificate of the mesh's authority as PEM. `None` for a certificate of the user's.
    pub fn authority(&self) -> Option<&str> {
        self.authority.as_deref()
    }

    pub(crate) fn plain_acceptor(&self) -> TlsAcceptor {
        TlsAcceptor::from(self.plain.clone())
    }

    pub(crate) fn acceptor(&self, protocol: Protocol) -> TlsAcceptor {
        TlsAcceptor::from(match protocol {
            Protocol::Http1 => self.http1.clone(),
            Protocol::Http2 => self.http2.clone(),
        })
    }
}

/// The identity that listeners present. It begins without one, and handshakes wait until
/// there is one. Clones share it.
#[derive(Clone, Default)]
pub struct Tls {
    identity: watch::Sender<Option<Identity>>,
    wanted: Arc<Notify>,
}

impl Tls {
    /// Uses `identity` for new connections.
    pub fn present(&self, identity: Identity) {
        self.identity.send_replace(Some(identity));
    }

    /// Waits until somebody needs an identity and there is none.
    pub async fn wanted(&self) {
        self.wanted.notified().await;
    }

    /// Waits for the current identity.
    pub async fn identity(&self) -> Identity {
        let mut identities = self.identity.subscribe();
        loop {
            if let Some(identity) = identities.borrow_and_update().clone() {
                return identity;
            }
            self.wanted.notify_one();
            // It cannot fail, since `self` holds a sender.
            let _ = identities.changed().await;
        }
    }
}
