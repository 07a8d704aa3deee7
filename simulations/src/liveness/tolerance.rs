//! The fault tolerance that `docs/concepts/guarantees.md` promises for three replicas.
//!
//! This is the oracle of the liveness check. It restates that page, and must not use the placement code.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;

use crate::host::HostId;
use crate::world::World;

/// The members of a mesh before the outage.
#[derive(Debug, Clone)]
pub(super) struct Members(pub(super) Vec<Member>);

#[derive(Debug, Clone)]
pub(super) struct Member {
    pub(super) host: HostId,
    pub(super) zone: String,
    pub(super) has_weight: bool,
}

impl Members {
    /// The members of a mesh that has healed, in which all peers have the same layout.
    pub(super) fn of(world: &World) -> Self {
        let members = world.peers().into_iter().filter_map(|(host, peer)| {
            let layout = peer.layout()?;
            let member = layout.members.iter().find(|member| member.id == peer.id())?;
            Some(Member { host, zone: member.zone.clone(), has_weight: member.weight > 0 })
        });
        Self(members.collect())
    }

    /// Whether every operation must work at every healthy peer.
    pub(super) fn tolerate(&self, failed: &BTreeSet<HostId>) -> bool {
        let failed: Vec<&Member> = self.with_weight().filter(|member| failed.contains(&member.host)).collect();
        let zones: BTreeSet<&str> = failed.iter().map(|member| member.zone.as_str()).collect();
        failed.len() <= self.tolerated_members() || zones.len() <= self.tolerated_zones()
    }

    /// Any one member of three or four, and any two of five or more.
    pub(super) fn tolerated_members(&self) -> usize {
        match self.with_weight().count() {
            0..=2 => 0,
            3 | 4 => 1,
            _ => 2,
        }
    }

    /// Any two zones of five or more. Any one of three or four, unless the other zones are too small.
    pub(super) fn tolerated_zones(&self) -> usize {
        let sizes = self.zone_sizes();
        let counted_max = if self.with_weight().count() < 5 { 1 } else { 2 };
        let counted: usize = sizes.values().map(|size| counted_max.min(*size)).sum();
        match sizes.len() {
            5.. => 2,
            3 | 4 if counted >= self.acceptors() => 1,
            _ => 0,
        }
    }

    /// Changing the members needs more than half of them, with or without weight.
    pub(super) fn can_change(&self, failed: &BTreeSet<HostId>) -> bool {
        2 * failed.len() < self.0.len()
    }

    /// The number of members that keep each name.
    pub(super) fn acceptors(&self) -> usize {
        self.with_weight().count().min(5)
    }

    pub(super) fn with_weight(&self) -> impl Iterator<Item = &Member> {
        self.0.iter().filter(|member| member.has_weight)
    }

    /// The number of members with weight in each zone that has any.
    pub(super) fn zone_sizes(&self) -> BTreeMap<&str, usize> {
        let mut sizes = BTreeMap::new();
        for member in self.with_weight() {
            *sizes.entry(member.zone.as_str()).or_default() += 1;
        }
        sizes
    }

    /// The hosts of the zones that a predicate accepts.
    pub(super) fn hosts_in(&self, accepts: impl Fn(&str) -> bool) -> Vec<HostId> {
        self.0.iter().filter(|member| accepts(&member.zone)).map(|member| member.host).collect()
    }
}

impl fmt::Display for Members {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let sizes: Vec<String> = self.zone_sizes().values().map(usize::to_string).collect();
        write!(f, "{} members", sizes.join("+"))?;
        match self.0.len() - self.with_weight().count() {
            0 => Ok(()),
            weightless => write!(f, " and {weightless} without weight"),
        }
    }
}
