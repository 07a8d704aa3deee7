//! Measures the balance, data movement and speed of a placement algorithm.

use std::collections::BTreeMap;
use std::hint::black_box;
use std::time::Instant;

use serde::Serialize;
use shoal_types::{Member, PeerId};

use super::candidates::{Algorithm, Candidate, DEFAULT_WEIGHT, hash_u64};

/// The lookups in one timed round. The fastest of [`TIMED_ROUNDS`] rounds counts.
const TIMED_LOOKUPS: usize = 1_000;
const TIMED_ROUNDS: usize = 50;

/// The size of the simulated mesh and of its data.
#[derive(Debug, Clone, Copy)]
pub(super) struct Workload {
    pub(super) peers: usize,
    pub(super) zones: usize,
    pub(super) replicas: usize,
    pub(super) keys: u64,
}

/// The results of one algorithm at one number of peers.
#[derive(Debug, Serialize)]
pub(super) struct Row {
    pub(super) candidate: String,
    pub(super) peers: usize,
    pub(super) keys: u64,
    /// The largest share divided by the mean. The optimum is 1.
    pub(super) largest_over_mean: f64,
    /// Copies made when a member joins, divided by the copies that it then holds. The optimum is 1.
    pub(super) moved_by_join: f64,
    /// Copies made when a member leaves, divided by the copies that it held. The optimum is 1.
    pub(super) moved_by_leave: f64,
    /// The share of a member of double weight, divided by the others' mean. The optimum is 2.
    pub(super) double_weight: f64,
    /// Copies that share a zone with another copy of their key, although there are enough zones.
    pub(super) same_zone: u64,
    pub(super) lookup_us: f64,
    /// The time to rebuild the lookup structure after the members change.
    pub(super) prepare_ms: f64,
    pub(super) memory_bytes: usize,
}

/// Makes `count` members of the default weight, spread over `zones` zones.
pub(super) fn members(count: usize, zones: usize) -> Vec<Member> {
    let one = |n: usize| Member {
        id: PeerId::from_bytes(*blake3::hash(&(n as u64).to_le_bytes()).as_bytes()),
        name: format!("peer-{n}"),
        zone: format!("zone-{}", n % zones),
        weight: DEFAULT_WEIGHT,
        revision: 0,
        since: 0,
    };
    (0..count).map(one).collect()
}

pub(super) fn measure(kind: Algorithm, setting: Workload) -> Row {
    let Workload { peers, zones, replicas, keys } = setting;
    let more = members(peers + 1, zones);
    let all = &more[..peers];
    // The member that leaves or gains weight is not the one that joins.
    let (mut heavier, heavy) = (all.to_vec(), peers / 2);
    heavier[heavy].weight *= 2;
    let fewer: Vec<Member> = all.iter().filter(|member| member.id != all[heavy].id).cloned().collect();
    let started = Instant::now();
    let candidate = kind.prepare(all);
    let prepare_ms = started.elapsed().as_secs_f64() * 1e3;
    let placed = |members: &[Member]| Assignment::new(&kind.prepare(members), setting);
    let usual = Assignment::new(&candidate, setting);
    let (joined, left, weighted) = (placed(&more), placed(&fewer), placed(&heavier));
    let mean = (usual.owners.len() / peers) as f64;
    let heavy_share = weighted.share(all[heavy].id) as f64;
    let others = (weighted.owners.len() as f64 - heavy_share) / (peers - 1) as f64;
    let largest = all.iter().map(|member| usual.share(member.id)).max().unwrap_or(0);
    Row {
        candidate: kind.name(),
        peers,
        keys,
        largest_over_mean: largest as f64 / mean,
        moved_by_join: joined.not_in(&usual) as f64 / joined.share(more[peers].id) as f64,
        moved_by_leave: left.not_in(&usual) as f64 / usual.share(all[heavy].id) as f64,
        double_weight: heavy_share / others,
        same_zone: usual.same_zone(all, replicas.min(zones)),
        lookup_us: lookup_us(&candidate, replicas),
        prepare_ms,
        memory_bytes: candidate.memory_bytes(),
    }
}

/// The owners of all keys. Requires at least as many members as replicas.
struct Assignment {
    replicas: usize,
    /// The owners of each key, concatenated.
    owners: Vec<PeerId>,
    shares: BTreeMap<PeerId, u64>,
}

impl Assignment {
    fn new(candidate: &Candidate, setting: Workload) -> Self {
        let keys = (0..setting.keys).map(|n| hash_u64(&n.to_le_bytes()));
        let owners: Vec<PeerId> = keys.flat_map(|key| candidate.owners(key, setting.replicas)).collect();
        let mut shares = BTreeMap::new();
        for owner in &owners {
            *shares.entry(*owner).or_default() += 1;
        }
        Self { replicas: setting.replicas, owners, shares }
    }

    fn share(&self, peer: PeerId) -> u64 {
        self.shares.get(&peer).copied().unwrap_or(0)
    }

    /// Counts the copies on peers that did not own their key in `before`.
    fn not_in(&self, before: &Self) -> usize {
        let keys = self.owners.chunks(self.replicas).zip(before.owners.chunks(self.replicas));
        keys.map(|(has, had)| has.iter().filter(|owner| !had.contains(owner)).count()).sum()
    }

    /// Sums, over all keys, the zones by which a key's owners fall short of `wanted`.
    fn same_zone(&self, members: &[Member], wanted: usize) -> u64 {
        let zones: BTreeMap<PeerId, &str> = members.iter().map(|member| (member.id, member.zone.as_str())).collect();
        let of_key = |owners: &[PeerId]| {
            let mut seen: Vec<Option<&&str>> = owners.iter().map(|owner| zones.get(owner)).collect();
            seen.sort_unstable();
            seen.dedup();
            wanted.saturating_sub(seen.len()) as u64
        };
        self.owners.chunks(self.replicas).map(of_key).sum()
    }
}

fn lookup_us(candidate: &Candidate, replicas: usize) -> f64 {
    let keys: Vec<u64> = (0..TIMED_LOOKUPS).map(|n| hash_u64(&n.to_be_bytes())).collect();
    let round = |_| {
        let started = Instant::now();
        for key in &keys {
            black_box(candidate.owners(black_box(*key), replicas));
        }
        started.elapsed().as_secs_f64() * 1e6 / TIMED_LOOKUPS as f64
    };
    (0..TIMED_ROUNDS).map(round).fold(f64::INFINITY, f64::min)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn rendezvous_moves_nothing_needlessly() {
        for zones in [1, 2, 5, 20] {
            let row = measure(Algorithm::Rendezvous, Workload { peers: 20, zones, replicas: 3, keys: 1_000 });
            assert_eq!((row.moved_by_join, row.moved_by_leave), (1.0, 1.0), "{zones} zones");
        }
    }

    #[test]
    fn a_ring_moves_at_least_what_there_is_to_move() {
        let row = measure(Algorithm::Ring, Workload { peers: 10, zones: 10, replicas: 3, keys: 1_000 });
        assert!(row.moved_by_join >= 1.0 && row.moved_by_leave >= 1.0, "{row:?}");
        assert!(row.largest_over_mean >= 1.0 && row.same_zone == 0, "{row:?}");
    }
}
