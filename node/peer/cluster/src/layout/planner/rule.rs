//! Gives the next layout the placement rule that follows from its members.

use shoal_placement::needs_balancing;
use shoal_types::{Member, PlacementRule};

use super::{Exceptions, PlannerInput};

impl PlannerInput<'_> {
    /// Whether the layout has another rule than its members call for, as one of 0.6.0 or earlier may.
    pub(super) fn is_rule_outdated(&self, exceptions: &Exceptions) -> bool {
        self.next_rule(exceptions.needs_balancing) != self.layout.rule
    }

    /// Returns the rule of a next layout with these members.
    pub(super) fn rule_for(&self, members: &[Member]) -> PlacementRule {
        self.next_rule(needs_balancing(members, self.layout.register_owners()))
    }

    fn next_rule(&self, needs_balancing: bool) -> PlacementRule {
        if needs_balancing && self.balances { PlacementRule::Balanced } else { PlacementRule::Legacy }
    }
}
