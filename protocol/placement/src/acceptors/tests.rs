use shoal_types::PlacementRule::{Balanced, Legacy};

use super::*;
use crate::{FaultTolerance, needs_balancing, owners, rank};

const SHAPES: [&[usize]; 12] = [
    &[1],
    &[6],
    &[4, 3],
    &[2, 1, 1],
    &[2, 2, 2],
    &[4, 1, 1],
    &[3, 2, 1],
    &[3, 3, 3],
    &[5, 2, 1],
    &[4, 2, 1, 1],
    &[3, 1, 1, 1, 1],
    &[2, 2, 1, 1, 1, 1],
];

/// Builds a group with so many members in each zone. They take the weights in turns.
fn group(sizes: &[usize], weights: &[u32]) -> Vec<Member> {
    let zones = sizes.iter().enumerate().flat_map(|(zone, size)| std::iter::repeat_n(zone, *size));
    let member = |(n, zone): (usize, usize)| Member {
        id: PeerId::from_bytes(*blake3::hash(&(n as u64).to_le_bytes()).as_bytes()),
        name: n.to_string(),
        zone: zone.to_string(),
        weight: weights[n % weights.len()],
        revision: 1,
        since: 1,
    };
    zones.enumerate().map(member).collect()
}

fn keys(count: u64) -> impl Iterator<Item = PlacementKey> {
    (0..count).map(|n| PlacementKey::from_u64(n.wrapping_mul(0x9e37_79b9_7f4a_7c15)))
}

#[test]
fn balanced_acceptors_are_the_best_of_each_zone_in_turns() {
    for sizes in SHAPES.into_iter().chain([&[90, 60, 2][..]]) {
        for (weights, count) in [(&[100][..], 5), (&[1, 400, 0, 30], 5), (&[7, 100], 9)] {
            let members = group(sizes, weights);
            let prepared = AcceptorGroup::new(&members, Balanced, count);
            for key in keys(100) {
                let mut taken = BTreeMap::<&str, usize>::new();
                let mut expected = Vec::new();
                for member in rank(key, &members) {
                    let turn = taken.entry(&member.zone).or_default();
                    *turn += 1;
                    expected.push((*turn, member.id));
                }
                expected.sort_by_key(|(turn, _)| *turn);
                let expected: Vec<PeerId> = expected.into_iter().take(count).map(|(_, id)| id).collect();
                assert_eq!(prepared.acceptors(key), expected, "{sizes:?}, {weights:?}");
            }
        }
    }
}

#[test]
fn legacy_acceptors_are_placed_like_chunks() {
    for sizes in SHAPES {
        let legacy = group(sizes, &[100, 30]);
        for key in keys(100) {
            assert_eq!(AcceptorGroup::new(&legacy, Legacy, 5).acceptors(key), owners(key, &legacy, 5));
        }
    }
}

#[test]
fn the_bound_on_missing_acceptors_is_exact_for_every_set_of_members() {
    for sizes in SHAPES {
        for (rule, count) in [(Legacy, 5), (Legacy, 7), (Balanced, 3), (Balanced, 5), (Balanced, 7)] {
            let members = group(sizes, &[100]);
            let bit = |id: PeerId| 1u32 << members.iter().position(|member| member.id == id).unwrap();
            let prepared = AcceptorGroup::new(&members, rule, count);
            let sets = keys(3_000).map(|key| prepared.acceptors(key).into_iter().map(bit).sum::<u32>());
            let sets: std::collections::BTreeSet<u32> = sets.collect();
            let tolerance = FaultTolerance::new(&members, rule, count);
            for away in 0..1u32 << members.len() {
                let worst = sets.iter().map(|set| (set & away).count_ones() as usize).max().unwrap();
                let bound = tolerance.outage(|id| away & bit(id) != 0).missing_acceptors();
                assert_eq!(bound, worst, "{rule}, {count} acceptors, {sizes:?}, away {away:b}");
            }
        }
    }
}

#[test]
fn zones_are_tolerated_as_the_manual_says() {
    // The sizes of the zones, and how many of them may fail under the legacy and the balanced rule.
    let cases: [(&[usize], usize, usize); 10] = [
        (&[5, 5], 0, 0),
        (&[1, 1, 1], 1, 1),
        (&[2, 1, 1], 0, 0),
        (&[3, 1, 1], 0, 0),
        (&[2, 2, 2], 1, 1),
        (&[3, 3, 3], 0, 1),
        (&[9, 2, 1], 0, 1),
        (&[9, 1, 1, 1], 1, 1),
        (&[9, 9, 9, 9], 1, 1),
        (&[3, 3, 1, 1, 1], 2, 2),
    ];
    for (sizes, legacy, balanced) in cases {
        for (rule, expected) in [(Legacy, legacy), (Balanced, balanced)] {
            let members = group(sizes, &[100, 1]);
            let tolerance = FaultTolerance::new(&members, rule, 5);
            assert_eq!(tolerance.zone_failures(), expected, "{rule}, {sizes:?}");
            assert_eq!(tolerance.critical_zones().next(), (expected == 0).then_some("0"));
            assert_eq!(needs_balancing(&members, 5), balanced > legacy, "{sizes:?}");
        }
    }
}

#[test]
fn a_newcomer_replaces_at_most_one_acceptor_of_a_name() {
    let before = AcceptorGroup::new(&group(&[4, 4, 3], &[100]), Balanced, 5);
    let after = AcceptorGroup::new(&group(&[4, 4, 4], &[100]), Balanced, 5);
    for key in keys(1_000) {
        let kept = before.acceptors(key);
        assert!(after.acceptors(key).iter().filter(|id| !kept.contains(id)).count() <= 1);
    }
}
