//! The mesh time, for the parts of the hosting process that have no clock port.

use std::sync::{Arc, Weak};

use shoal_cluster::common::mesh_time::MeshClock;

use super::Peer;

impl Peer {
    /// Returns this peer's clock, for as long as the peer exists.
    pub fn mesh_clock(&self) -> Weak<MeshClock> {
        Arc::downgrade(&self.services.time)
    }
}
