//! Where peers serve clients, and the authority of their certificates.

use std::collections::BTreeMap;

use shoal_types::{Error, Faces, PeerId, Result, SecretText};

use super::Peer;

impl Peer {
    /// The mesh's certificate authority with its private key. A mesh that has none takes `proposal`.
    /// Only the owner gets it.
    pub async fn certificate_authority(&self, proposal: Option<SecretText>) -> Result<Option<SecretText>> {
        if self.caller.key().is_some() {
            return Err(Error::forbidden("no key may read the mesh's certificate authority", ""));
        }
        self.services.certificate_authority(proposal).await
    }

    /// Tells the other members where this peer serves clients. A later call replaces that.
    pub fn publish_faces(&self, faces: Faces) {
        *self.services.faces.own.lock() = Some(faces);
    }

    /// Where the live members serve clients. Each is asked every 15 s at most; one that does not answer
    /// within a second is left out.
    pub async fn faces(&self) -> BTreeMap<PeerId, Faces> {
        self.services.live_faces().await
    }
}
