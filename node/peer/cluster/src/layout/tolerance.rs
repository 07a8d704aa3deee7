//! How many failures a group of members bears. Only members with weight count: the others hold nothing, and as
//! voters they never make a majority harder to reach than that of a name.

use shoal_types::{Layout, Member};

/// The members with weight.
pub fn holders(group: &[Member]) -> usize {
    group.iter().filter(|member| member.weight > 0).count()
}

/// How many of so many holders may be away while every name has its quorum.
pub(super) fn failures_borne(layout: &Layout, holders: usize) -> usize {
    holders.min(layout.register_owners()).saturating_sub(1) / 2
}

/// The fewest holders that bear as many failures as the layout does: of voters, of acceptors and of replicas. A joint
/// layout is measured by the members that it replaces.
pub fn holders_min(layout: &Layout) -> usize {
    // With one replica a name has one acceptor, but three voters still bear a failure.
    let holders = holders(layout.voters());
    let acceptors = holders.min(layout.register_owners().max(3));
    // An even number has no larger minority than the odd one below it.
    let for_quorums = if acceptors.is_multiple_of(2) { acceptors.saturating_sub(1) } else { acceptors };
    for_quorums.max(holders.min(layout.replicas as usize))
}

#[cfg(test)]
mod tests {
    use shoal_mocks::info;
    use shoal_types::MeshId;

    use super::*;
    use crate::membership::role::member_of;

    #[test]
    fn the_fewest_holders_bear_as_much_and_one_less_does_not() {
        for (replicas, size) in (1..=7u32).flat_map(|replicas| (1..=20u8).map(move |size| (replicas, size))) {
            let members = (1..=size).map(|n| member_of(&info(n))).collect();
            let layout = Layout::settled(MeshId::from_bytes([1; 16]), 1, members, replicas);
            let borne =
                |holders: usize| (failures_borne(&layout, holders), holders.min(replicas as usize), holders >= 3);
            let fewest = holders_min(&layout);
            assert_eq!(borne(fewest), borne(size.into()), "{size} members, {replicas} replicas");
            assert_ne!(borne(fewest - 1), borne(size.into()), "{size} members, {replicas} replicas");
        }
    }
}
