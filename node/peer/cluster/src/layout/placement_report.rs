//! Tells an operator which failures the mesh tolerates under its placement rule.

use std::collections::{BTreeMap, BTreeSet};

use serde::{Deserialize, Serialize};
use shoal_placement::{FaultTolerance, needs_balancing};
use shoal_types::{Health, Member, PlacementRule, Result};

use crate::layout::Layouts;
use crate::layout::tolerance::holders;

/// The placement rule of a mesh, and the failures that it tolerates when all of its members are alive.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct PlacementReport {
    /// Always the balanced rule. The HTTP API documents it.
    pub rule: PlacementRule,
    /// Whether names are placed by that rule. It is false while the names of an older mesh move.
    pub in_force: bool,
    /// The number of members that hold data.
    pub members: usize,
    /// The number of their zones.
    pub zones: usize,
    /// The number of members that keep each name.
    pub acceptors: usize,
    /// How many members may fail at once, whichever they are.
    pub member_failures: usize,
    /// How many whole zones may fail at once, whichever they are.
    pub zone_failures: usize,
    /// The same under the balanced rule.
    pub zone_failures_if_balanced: usize,
    /// The zones whose loss would leave some names without a quorum.
    pub critical_zones: Vec<String>,
    /// A zone with at least half of all members. While it is away, no member can be added or removed.
    pub majority_zone: Option<String>,
    /// Always empty. The HTTP API documents it.
    pub legacy_peers: Vec<String>,
    /// Whether the members that are alive now hold a quorum of every name.
    pub names_have_quorum: bool,
}

impl Layouts {
    /// Reports on the layout in force here. A joint layout tolerates only what both of its groups do.
    ///
    /// # Errors
    /// `NotReady` without a layout.
    pub fn placement_report(&self) -> Result<PlacementReport> {
        let layout = self.require_layout()?;
        let rule = PlacementRule::Balanced;
        let acceptors = layout.register_owners();
        let groups = layout.tolerances();
        let balanced = |group| FaultTolerance::new(group, PlacementRule::Balanced, acceptors).zone_failures();
        let critical_zones: BTreeSet<&str> = groups.iter().flat_map(FaultTolerance::critical_zones).collect();
        Ok(PlacementReport {
            rule,
            in_force: layout.groups_with_rules().all(|(group, own)| own == rule || !needs_balancing(group, acceptors)),
            members: holders(&layout.members),
            zones: groups.first().map_or(0, FaultTolerance::zones),
            acceptors: layout.register_owners_among(&layout.members),
            member_failures: groups.iter().map(FaultTolerance::member_failures).min().unwrap_or(0),
            zone_failures: groups.iter().map(FaultTolerance::zone_failures).min().unwrap_or(0),
            zone_failures_if_balanced: layout.groups().map(balanced).min().unwrap_or(0),
            critical_zones: critical_zones.into_iter().map(str::to_owned).collect(),
            majority_zone: majority_zone(&layout.members),
            legacy_peers: Vec::new(),
            names_have_quorum: self.names_have_quorum(),
        })
    }

    /// Whether the live members hold a quorum of every name. That depends on their zones, and not on their majority.
    pub fn names_have_quorum(&self) -> bool {
        let Some(layout) = self.layout() else { return false };
        self.members.look(|table| {
            let is_away =
                |peer| peer != self.me && table.entries.get(&peer).is_none_or(|it| it.health != Health::Alive);
            layout.tolerances().iter().all(|group| group.outage(is_away).is_tolerated())
        })
    }
}

fn majority_zone(voters: &[Member]) -> Option<String> {
    let mut sizes: BTreeMap<&str, usize> = BTreeMap::new();
    for voter in voters {
        *sizes.entry(&voter.zone).or_default() += 1;
    }
    sizes.into_iter().find(|(_, size)| 2 * size >= voters.len()).map(|(zone, _)| zone.to_owned())
}
