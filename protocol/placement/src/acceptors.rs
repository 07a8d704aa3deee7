//! The acceptors of a name, by the placement rule of each group.

use std::collections::BTreeMap;

use shoal_types::{Layout, Member, PeerId, PlacementRule};

use crate::fault_tolerance::by_zone;
use crate::straw::{self, Straw};
use crate::zone_quotas::ZoneQuotas;
use crate::{Group, Owners, PlacementKey, first_word};

/// A layout, prepared once to find the acceptors of many names.
///
/// Under [`PlacementRule::Legacy`] it gives the same peers as [`layout_owners`](crate::layout_owners). The owners of
/// chunks never depend on the rule.
#[derive(Debug, Clone)]
pub struct NamePlacement {
    /// The present members.
    pub current: AcceptorGroup,
    /// The members being replaced, while the layout is joint.
    pub previous: Option<AcceptorGroup>,
}

impl NamePlacement {
    pub fn of(layout: &Layout) -> Self {
        let prepare = |group: &[Member], rule| AcceptorGroup::new(group, rule, layout.register_owners());
        let previous = layout.previous.as_deref().map(|group| prepare(group, layout.previous_rule));
        Self { current: prepare(&layout.members, layout.rule), previous }
    }

    /// Returns the acceptors of `key` in each group.
    pub fn acceptors(&self, key: PlacementKey) -> Owners {
        let previous = self.previous.as_ref().map(|group| group.acceptors(key));
        Owners { current: self.current.acceptors(key), previous }
    }
}

/// One group of a layout, prepared to find acceptors. A lookup costs about as much as one in a [`Group`].
#[derive(Debug, Clone)]
pub struct AcceptorGroup {
    acceptors: usize,
    candidates: Candidates,
}

#[derive(Debug, Clone)]
enum Candidates {
    Legacy(Group),
    /// Each zone ranks its own members, and offers one in each turn.
    Balanced {
        zones: Vec<Group>,
        weights: BTreeMap<PeerId, u32>,
        turns: usize,
    },
}

impl AcceptorGroup {
    /// Prepares a group under a rule. `acceptors` is [`Layout::register_owners`].
    pub fn new(group: &[Member], rule: PlacementRule, acceptors: usize) -> Self {
        if rule == PlacementRule::Legacy {
            return Self { acceptors, candidates: Candidates::Legacy(Group::new(group)) };
        }
        let zones = by_zone(group);
        let sizes: Vec<usize> = zones.values().map(Vec::len).collect();
        let quotas = ZoneQuotas::new(rule, &sizes, acceptors.min(sizes.iter().sum()));
        let candidates = Candidates::Balanced {
            zones: zones.into_values().map(Group::new).collect(),
            weights: group.iter().map(|member| (member.id, member.weight)).collect(),
            turns: quotas.base + usize::from(quotas.spare > 0),
        };
        Self { acceptors, candidates }
    }

    /// Returns the acceptors of `key`, first choice first.
    pub fn acceptors(&self, key: PlacementKey) -> Vec<PeerId> {
        match &self.candidates {
            Candidates::Legacy(group) => group.owners(key, self.acceptors),
            Candidates::Balanced { zones, weights, turns } => {
                let straw_of = |id: PeerId| Straw::new(straw::hash(key.0, first_word(id.as_bytes())), weights[&id]);
                let offers = zones.iter().flat_map(|zone| zone.owners(key, *turns).into_iter().enumerate());
                let mut offers: Vec<_> = offers.map(|(turn, id)| (turn, straw_of(id), id)).collect();
                offers.sort_unstable();
                offers.into_iter().take(self.acceptors).map(|(_, _, id)| id).collect()
            }
        }
    }
}

#[cfg(test)]
mod tests;
