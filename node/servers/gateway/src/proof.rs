//! How a server proves that it holds a client's key, before the client sends it.
//!
//! Only the peers of a mesh hold its keys. The proof is an HMAC over the client's nonce and the place at which the
//! server was reached, so a stranger can neither replay it nor fetch it from a real peer.

use data_encoding::HEXLOWER;
use hmac::{Hmac, KeyInit, Mac};
use serde::{Deserialize, Serialize};
use sha2::Sha256;
use shoal_types::SecretText;

/// The place of every server that speaks TLS. Its certificate ties it to an address, which a NAT may change.
pub(crate) const TLS_PLACE: &str = "tls";

/// The answer of `GET /v1/proof`.
#[derive(Debug, Serialize, Deserialize)]
pub(crate) struct ProofView {
    /// `None` if the mesh has no such key.
    pub(crate) proof: Option<String>,
}

/// The proof, in hex. Without TLS, `place` is the server's `IP:PORT`.
pub(crate) fn proof(secret: &SecretText, nonce: &str, place: &str) -> Option<String> {
    let mut mac = Hmac::<Sha256>::new_from_slice(secret.reveal().as_bytes()).ok()?;
    mac.update(format!("shoal proof\n{place}\n{nonce}").as_bytes());
    Some(HEXLOWER.encode(&mac.finalize().into_bytes()))
}
