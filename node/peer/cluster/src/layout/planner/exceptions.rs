//! Tracks the few peers that the planner must look at one by one.
//!
//! Every peer plans after each change of its member table. In a large mesh those are frequent, and concern few
//! members: a walk through all of them would cost the mesh the cube of its size.

use std::collections::BTreeSet;

use shoal_placement::needs_balancing;
use shoal_types::{Member, PeerId, PeerInfo};

use super::PlannerInput;
use crate::common::member_table::MemberEntry;
use crate::layout::tolerance::{holders, holders_min};
use crate::membership::role::is_outdated;

/// The peers that may be a reason to change one layout, and the counts that stand for all others.
///
/// A member that is not listed is a voter, is not gone, does not leave, and has the attributes that the layout says.
/// Any other peer that is not listed is not live.
pub(super) struct Exceptions {
    /// The version of the member table.
    table: u64,
    peers: BTreeSet<PeerId>,
    /// Members and voters with weight.
    pub(super) holders: usize,
    pub(super) voting_holders: usize,
    pub(super) holders_min: usize,
    /// Whether the placement rule makes a difference for the members.
    pub(super) needs_balancing: bool,
}

impl Exceptions {
    /// Looks at all members and peers.
    pub(super) fn of(view: &PlannerInput<'_>) -> Self {
        let (layout, table) = (view.layout, view.members);
        let members = layout.groups().flat_map(|group| table.beside(group));
        let members = members.filter(|(member, entry)| !view.is_usual(member, *entry)).map(|(member, _)| member.id);
        Self {
            table: table.version,
            peers: members.chain(table.live_outside(&layout.members)).collect(),
            holders: holders(&layout.members),
            voting_holders: holders(layout.voters()),
            holders_min: holders_min(layout),
            needs_balancing: needs_balancing(&layout.members, layout.register_owners()),
        }
    }

    /// Whether the member table is as it was then.
    pub(super) fn are_current(&self, view: &PlannerInput<'_>) -> bool {
        self.table == view.members.version
    }

    /// Looks at the peers that have changed since. The layout must be the same.
    pub(super) fn update(mut self, view: &PlannerInput<'_>) -> Self {
        let Some(changed) = view.members.changed_since(self.table) else { return Self::of(view) };
        for peer in changed.chain(view.foreign.keys().chain(view.lost).copied()) {
            let entry = view.members.entries.get(&peer);
            let is_exception = match view.layout.member(peer) {
                Some(member) => !view.is_usual(member, entry),
                None => view.layout.involves(peer) || entry.is_some_and(MemberEntry::is_live),
            };
            match is_exception {
                true => self.peers.insert(peer),
                false => self.peers.remove(&peer),
            };
        }
        Self { table: view.members.version, ..self }
    }

    /// All of them, by id.
    pub(super) fn peers(&self) -> impl Iterator<Item = PeerId> {
        self.peers.iter().copied()
    }

    /// Those in a group of the layout, by id.
    pub(super) fn among<'a>(&self, group: &'a [Member]) -> impl Iterator<Item = &'a Member> {
        self.peers().filter_map(|peer| group.get(group.binary_search_by_key(&peer, |member| member.id).ok()?))
    }
}

impl<'a> PlannerInput<'a> {
    /// Whether a member is only counted. Under a joint layout none is: only its proposer plans.
    fn is_usual(&self, member: &Member, entry: Option<&'a MemberEntry>) -> bool {
        let fate = self.fate(member, entry);
        let is_as_listed = |info: &PeerInfo| info.weight == member.weight && !is_outdated(member, info);
        let is_there = member.id != self.me.id && entry.is_some_and(|entry| !entry.is_gone());
        !self.layout.is_joint() && is_there && !fate.leaves && fate.says.is_none_or(is_as_listed)
    }
}
