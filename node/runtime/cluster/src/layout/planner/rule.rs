//! Decides which placement rule the next layout follows, and whether it admits peers of earlier releases.

use shoal_placement::needs_balancing;
use shoal_types::{Member, PeerInfo, PlacementRule};

use super::{Exceptions, PlannerInput};
use crate::layout::placement_rule::is_legacy_peer;
use crate::membership::role::member_of;

impl PlannerInput<'_> {
    /// Whether the present members are to follow another rule.
    pub(super) fn is_rule_outdated(&self, exceptions: &Exceptions) -> bool {
        self.next_rule(exceptions.needs_balancing) != PlacementRule::of(&self.layout.members)
    }

    /// Records the rule in the members of the next layout.
    pub(super) fn apply_rule(&self, members: &mut [Member]) {
        self.next_rule(needs_balancing(members, self.layout.register_owners())).apply_to(members);
    }

    /// Whether the `newcomers` that know only the legacy rule must stay out.
    pub(super) fn refuses_legacy_peers<'p>(&self, newcomers: impl Iterator<Item = &'p PeerInfo>) -> bool {
        let members: Vec<Member> = self.layout.members.iter().cloned().chain(newcomers.map(member_of)).collect();
        let needs_balancing = needs_balancing(&members, self.layout.register_owners());
        self.layout.has_balanced_group() || self.next_rule(needs_balancing) == PlacementRule::Balanced
    }

    /// The balanced rule waits for the upgrade of all members, since it would shut the others out.
    fn next_rule(&self, needs_balancing: bool) -> PlacementRule {
        let is_wanted = needs_balancing && self.chosen_rule == PlacementRule::Balanced;
        match is_wanted && (self.layout.has_balanced_group() || !self.has_legacy_member()) {
            true => PlacementRule::Balanced,
            false => PlacementRule::Legacy,
        }
    }

    fn has_legacy_member(&self) -> bool {
        let members = self.layout.groups().flat_map(|group| self.members.beside(group));
        members.filter_map(|(_, entry)| entry?.info.as_deref()).any(is_legacy_peer)
    }
}
