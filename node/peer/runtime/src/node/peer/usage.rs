//! What peers use of their machines, and their links. Every key may see them, as it may see the status.

use std::collections::BTreeMap;

use shoal_types::{PeerId, PeerLink, PeerUsage, ProcessUsage, Result};

use super::Peer;

impl Peer {
    /// Tells the peer how to measure its process. Only the first call counts.
    pub fn use_process_meter(&self, measure: impl Fn() -> ProcessUsage + Send + Sync + 'static) {
        let _ = self.services.process_meter.set(Box::new(measure));
    }

    /// The processor time and memory of this peer's process; unknown without a [meter](Self::use_process_meter).
    pub fn process_usage(&self) -> ProcessUsage {
        self.services.process_usage()
    }

    /// The usage of all live peers. One that does not answer within a second
    /// is left out.
    pub async fn mesh_usage(&self) -> BTreeMap<PeerId, PeerUsage> {
        self.services.mesh_usage().await
    }

    /// The links of a peer to all that it takes to be alive. It measures their round trips, for a second at most.
    ///
    /// # Errors
    /// If that peer does not answer.
    pub async fn links_of(&self, peer: PeerId) -> Result<Vec<PeerLink>> {
        self.services.links_of(peer).await
    }
}
