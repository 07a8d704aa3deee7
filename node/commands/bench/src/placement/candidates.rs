//! The placement algorithms under comparison: weighted rendezvous hashing and a hash ring.

use shoal_placement::{Group, PlacementKey};
use shoal_types::{Member, PeerId};

/// The default weight of a member.
pub(super) const DEFAULT_WEIGHT: u32 = 100;

/// The ring's virtual nodes for a member of the default weight.
const VIRTUAL_NODES: u32 = 256;

/// A placement algorithm.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Algorithm {
    /// Weighted rendezvous hashing over zones, which Shoal uses.
    Rendezvous,
    Ring,
}

/// An algorithm, prepared for a set of members.
pub(super) enum Candidate {
    Rendezvous(Group),
    Ring(Ring),
}

impl Algorithm {
    pub(super) const ALL: [Self; 2] = [Self::Rendezvous, Self::Ring];

    pub(super) fn name(self) -> String {
        match self {
            Self::Rendezvous => "rendezvous".into(),
            Self::Ring => format!("ring, {VIRTUAL_NODES}"),
        }
    }

    pub(super) fn prepare(self, members: &[Member]) -> Candidate {
        match self {
            Self::Rendezvous => Candidate::Rendezvous(Group::new(members)),
            Self::Ring => Candidate::Ring(Ring::new(members)),
        }
    }
}

impl Candidate {
    /// The `replicas` owners of a key, in distinct zones while there are enough.
    pub(super) fn owners(&self, key: u64, replicas: usize) -> Vec<PeerId> {
        match self {
            Self::Rendezvous(group) => group.owners(PlacementKey::from_u64(key), replicas),
            Self::Ring(ring) => ring.owners(key, replicas),
        }
    }

    pub(super) fn memory_bytes(&self) -> usize {
        match self {
            Self::Rendezvous(group) => group.memory_bytes(),
            Self::Ring(ring) => size_of_val(&ring.members[..]) + size_of_val(&ring.points[..]),
        }
    }
}

/// Consistent hashing (Karger et al., 1997). Each member has points on a ring in proportion to its
/// weight. The points that follow a key are its owners.
pub(super) struct Ring {
    /// Each member, with the index of its zone.
    members: Vec<(PeerId, usize)>,
    zones: usize,
    /// The ring's positions in order, each with the index of its member.
    points: Vec<(u64, u32)>,
}

impl Ring {
    fn new(members: &[Member]) -> Self {
        let members: Vec<&Member> = members.iter().filter(|member| member.weight > 0).collect();
        let mut zones: Vec<&str> = members.iter().map(|member| member.zone.as_str()).collect();
        zones.sort_unstable();
        zones.dedup();
        let mut points = Vec::new();
        for (index, member) in members.iter().enumerate() {
            let count = (u64::from(VIRTUAL_NODES) * u64::from(member.weight)).div_ceil(u64::from(DEFAULT_WEIGHT));
            let point = |number: u64| hash_u64(&[&member.id.as_bytes()[..], &number.to_le_bytes()].concat());
            points.extend((0..count).map(|number| (point(number), index as u32)));
        }
        points.sort_unstable();
        let zone = |member: &&Member| zones.binary_search(&member.zone.as_str()).unwrap_or_default();
        Self { members: members.iter().map(|member| (member.id, zone(member))).collect(), zones: zones.len(), points }
    }

    fn owners(&self, key: u64, replicas: usize) -> Vec<PeerId> {
        let replicas = replicas.min(self.members.len());
        let (before, after) = self.points.split_at(self.points.partition_point(|(place, _)| *place < key));
        let (mut chosen, mut passed_over): (Vec<(PeerId, usize)>, Vec<_>) = (Vec::with_capacity(replicas), Vec::new());
        for (_, index) in after.iter().chain(before) {
            let member = self.members[*index as usize];
            if !chosen.iter().any(|(_, zone)| *zone == member.1) {
                chosen.push(member);
            } else if !chosen.contains(&member) && !passed_over.contains(&member) && passed_over.len() < replicas {
                passed_over.push(member);
            }
            if chosen.len() >= replicas.min(self.zones) && chosen.len() + passed_over.len() >= replicas {
                break;
            }
        }
        chosen.into_iter().chain(passed_over).take(replicas).map(|(peer, _)| peer).collect()
    }
}

/// Hashes bytes to a `u64`.
pub(super) fn hash_u64(bytes: &[u8]) -> u64 {
    blake3::hash(bytes).as_bytes().first_chunk().copied().map_or(0, u64::from_le_bytes)
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use super::super::metrics::members;
    use super::*;

    #[test]
    fn owners_are_distinct_and_in_distinct_zones() {
        for (count, zones) in [(0, 1), (1, 1), (2, 2), (4, 1), (5, 2), (9, 3), (20, 10)] {
            let members = members(count, zones);
            for kind in Algorithm::ALL {
                let candidate = kind.prepare(&members);
                for key in (0..50_u64).map(|n| hash_u64(&n.to_le_bytes())) {
                    let owners = candidate.owners(key, 3);
                    let zone = |peer: &PeerId| &members.iter().find(|member| member.id == *peer).unwrap().zone;
                    assert_eq!(owners.iter().collect::<BTreeSet<_>>().len(), 3.min(count), "{kind:?}");
                    assert_eq!(owners.iter().map(zone).collect::<BTreeSet<_>>().len(), 3.min(count).min(zones));
                }
            }
        }
    }
}
