//! The placement rule, and the failures that the mesh tolerates.

use shoal_cluster::layout::placement_report::PlacementReport;
use shoal_types::Result;

use super::Peer;

impl Peer {
    /// Reports the placement rule, and how many members and zones may fail. It asks no other peer.
    pub fn placement(&self) -> Result<PlacementReport> {
        self.check_admin("see the placement rule")?;
        self.services.layouts.placement_report()
    }
}
