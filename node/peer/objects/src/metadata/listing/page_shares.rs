//! Decides how many entries of a page each member is asked for.
//!
//! A member holds only a share of the names, so it is asked for that share of a page. The page is complete up to the
//! end of the shortest answer. Members whose answers end too early are asked again, and the other answers are kept.

use std::collections::{BTreeMap, BTreeSet};

use shoal_types::{Layout, PeerId, RegisterEntry, RegisterKey};

/// All members together may send this many entries for any page. That costs less than another round trip.
const FREE_ENTRIES: u64 = 256;

/// From this share on, a margin of three standard deviations costs at most 30 %, and mostly saves a second request.
const SHARE_WITH_MARGIN_MIN: u64 = 100;

/// Each member's entries, and whether more follow.
pub(in crate::metadata) type MemberPages = BTreeMap<PeerId, (Vec<RegisterEntry>, bool)>;

/// Returns how many entries each member of a layout is first asked for, for a page of `limit` registers.
pub(super) fn first_shares(layout: &Layout, limit: u32) -> BTreeMap<PeerId, u32> {
    let (everyone, limit) = (layout.everyone(), u64::from(limit));
    let least = (FREE_ENTRIES / everyone.len().max(1) as u64).max(1);
    let mut shares: BTreeMap<PeerId, u64> = everyone.into_iter().map(|peer| (peer, least)).collect();
    for group in layout.groups() {
        let total_weight: u64 = group.iter().map(|member| u64::from(member.weight)).sum();
        let entries = limit * layout.register_owners_among(group) as u64;
        for member in group {
            let share = (entries * u64::from(member.weight)).div_ceil(total_weight.max(1));
            let margin = if share < SHARE_WITH_MARGIN_MIN { 0 } else { 3 * share.isqrt() };
            shares.entry(member.id).and_modify(|known| *known = (share + margin).max(*known));
        }
    }
    shares.into_iter().map(|(peer, share)| (peer, share.min(limit) as u32)).collect()
}

/// Returns the members whose entries end before the first `limit` registers do, and how many more each is asked for.
/// That number follows from its share of the registers so far, since zones can give a member far more than its weight.
pub(super) fn further_shares(pages: &MemberPages, limit: u32) -> BTreeMap<PeerId, u32> {
    let keys: BTreeSet<&RegisterKey> = pages.values().flat_map(|(entries, _)| entries).map(|it| &it.key).collect();
    let keys = Vec::from_iter(keys);
    let share = |entries: &[RegisterEntry]| {
        let last = &entries.last()?.key;
        let covered = keys.partition_point(|key| *key <= last);
        let missing = (limit as usize).checked_sub(covered).filter(|missing| *missing > 0)?;
        Some(((missing * entries.len()).div_ceil(covered) + 1).min(missing) as u32)
    };
    let unfinished = pages.iter().filter(|(_, (_, has_more))| *has_more);
    unfinished.filter_map(|(peer, (entries, _))| Some((*peer, share(entries)?))).collect()
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use shoal_cluster::common::cluster_map::ClusterMap;
    use shoal_cluster::membership::role::member_of;
    use shoal_mocks::info;
    use shoal_types::{Ballot, Member, MeshId};

    use super::*;

    const PAGE: u32 = 1_000;

    /// Lists the first page of 4,000 names. Returns the entries sent and the rounds of requests.
    fn cost(members: u32, zone_of: fn(u32) -> u32) -> (usize, usize) {
        let member = |n: u32| {
            let id = PeerId::from_bytes(*shoal_types::ChunkId::of(&n.to_le_bytes()).as_bytes());
            Member { id, zone: zone_of(n).to_string(), ..member_of(&info(1)) }
        };
        let first = Layout::first(MeshId::from_bytes([1; 16]), member(0), 3);
        let layout = ClusterMap::new(Arc::new(first.enter_joint((0..members).map(member).collect()).leave_joint()));
        let mut held: BTreeMap<PeerId, Vec<RegisterEntry>> = BTreeMap::new();
        for name in (1_000..5_000).map(|n| format!("b/{n}")) {
            let key = RegisterKey::Object(name.parse().unwrap());
            let entry = RegisterEntry { key, promised: Ballot::ZERO, accepted: Ballot::ZERO, value: None };
            for peer in layout.acceptors(&name).current {
                held.entry(peer).or_default().push(entry.clone());
            }
        }
        let (mut pages, mut shares, mut rounds) = (MemberPages::new(), first_shares(&layout, PAGE), 0);
        while !shares.is_empty() {
            for (peer, share) in shares {
                let (all, (sent, has_more)) = (&held[&peer], pages.entry(peer).or_default());
                sent.extend(all.iter().skip(sent.len()).take(share as usize).cloned().collect::<Vec<_>>());
                *has_more = sent.len() < all.len();
            }
            (shares, rounds) = (further_shares(&pages, PAGE), rounds + 1);
        }
        let end = RegisterKey::Object("b/1999".parse().unwrap());
        assert!(pages.values().all(|(sent, has_more)| !has_more || sent.last().unwrap().key >= end));
        (pages.values().map(|(sent, _)| sent.len()).sum(), rounds)
    }

    #[test]
    fn a_page_costs_at_most_eight_entries_for_each_name_with_any_number_of_members() {
        for members in [3, 5, 10, 40, 160, 500] {
            let (entries, rounds) = cost(members, |n| n % 3);
            assert!(entries <= 8 * PAGE as usize, "{members} members: {entries} entries");
            assert!(rounds <= if members <= 10 { 1 } else { 5 }, "{members} members: {rounds} rounds");
        }
    }

    #[test]
    fn a_member_that_is_alone_in_its_zone_is_asked_for_all_names_in_the_second_round() {
        let (entries, rounds) = cost(40, |n| n.min(1));
        assert!(entries <= 8 * PAGE as usize && rounds <= 3, "{entries} entries in {rounds} rounds");
    }
}
