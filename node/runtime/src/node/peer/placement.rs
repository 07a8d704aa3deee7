//! The placement rule, and the failures that the mesh tolerates.

use shoal_cluster::layout::placement_report::PlacementReport;
use shoal_types::{PlacementRule, Result};

use super::Peer;

impl Peer {
    /// Reports the placement rule, and how many members and zones may fail. It asks no other peer.
    pub fn placement(&self) -> Result<PlacementReport> {
        self.check_admin("see the placement rule")?;
        self.services.layouts.placement_report()
    }

    /// Chooses the placement rule. Names move in the background, until [`PlacementReport::in_force`] is true.
    ///
    /// # Errors
    /// `Invalid` if the release of some peer does not know the rule; `NoQuorum` without a majority of the members.
    pub async fn set_placement_rule(&self, rule: PlacementRule) -> Result<PlacementReport> {
        self.check_admin("change the placement rule")?;
        self.services.layouts.choose_rule(rule).await?;
        self.services.layouts.placement_report()
    }
}
