//! Defers a change of the layout that would cost names their quorum while a zone is away.

use shoal_placement::FaultTolerance;
use shoal_types::{Member, PlacementRule};

use super::PlannerInput;
use crate::layout::tolerance::holders;

impl PlannerInput<'_> {
    /// Whether the mesh survives its present outage only thanks to its zones, and would not with the `wanted` members.
    ///
    /// Smaller outages defer nothing: [`PlannerInput::removals`] drops the absent members that would block names.
    pub(super) fn worsens_zone_outage(&self, wanted: &[Member]) -> bool {
        let voters = self.layout.voters();
        !self.has_quorums(voters.iter(), holders(voters))
            && self.layout.groups_with_rules().all(|(group, rule)| self.tolerates_outage(group, rule))
            && !self.tolerates_outage(wanted, self.rule_for(wanted))
    }

    fn tolerates_outage(&self, group: &[Member], rule: PlacementRule) -> bool {
        let tolerance = FaultTolerance::new(group, rule, self.layout.register_owners());
        tolerance.outage(|peer| self.gone_since(peer).is_some()).is_tolerated()
    }
}
