//! Selects the peers that take the copies of a new chunk.

use std::collections::{BTreeMap, BTreeSet};

use shoal_cluster::common::cluster_map::ClusterMap;
use shoal_types::{ChunkId, Error, PeerId};

use crate::chunks::TRIES;

/// The peers that take the copies of a new chunk: its owners, and the next in rank for
/// those that do not.
pub(super) struct WriteTargets<'a> {
    layout: &'a ClusterMap,
    chunk: ChunkId,
    /// The number of copies wanted.
    replicas: usize,
    /// Not asked, and not counted on.
    unreachable: BTreeSet<PeerId>,
    /// Do not acknowledge copies in time: asked only if there are too few others.
    unresponsive: BTreeSet<PeerId>,
    /// Refused their copy for another reason than their disk.
    refused: BTreeSet<PeerId>,
    asked: BTreeSet<PeerId>,
    /// How often each peer did not acknowledge its copy in time.
    timeouts: BTreeMap<PeerId, u32>,
    pub(super) have: BTreeSet<PeerId>,
}

impl<'a> WriteTargets<'a> {
    pub(super) fn new(
        layout: &'a ClusterMap,
        chunk: ChunkId,
        replicas: usize,
        unreachable: BTreeSet<PeerId>,
        unresponsive: BTreeSet<PeerId>,
    ) -> Self {
        let (refused, asked, have, timeouts) = Default::default();
        Self { layout, chunk, replicas, unreachable, unresponsive, refused, asked, timeouts, have }
    }

    /// The peers to ask now. Unresponsive ones are among them if the others are too few.
    pub(super) fn next(&mut self) -> Vec<PeerId> {
        let mut targets = self.owners(|peer| !self.unresponsive.contains(&peer));
        if targets.len() < self.needed() {
            targets = self.owners(|_| true);
        }
        targets.retain(|peer| self.asked.insert(*peer));
        targets
    }

    /// Unresponsive owners that were not asked.
    pub(super) fn left_out(&self) -> Vec<PeerId> {
        let mut owners = self.owners(|_| true);
        owners.retain(|peer| self.unresponsive.contains(peer) && !self.asked.contains(peer));
        owners
    }

    fn owners(&self, is_wanted: impl Fn(PeerId) -> bool) -> Vec<PeerId> {
        let is_out = |peer: &PeerId| self.unreachable.contains(peer) || self.refused.contains(peer);
        self.layout.owners_where(self.chunk, self.replicas, |peer| !is_out(&peer) && is_wanted(peer))
    }

    /// Has another peer asked beside it.
    pub(super) fn late(&mut self, peer: PeerId) {
        self.unresponsive.insert(peer);
    }

    /// A peer did not acknowledge its copy in time. Returns whether it is asked again,
    /// which happens if there are not two copies without it.
    pub(super) fn is_asked_again(&mut self, peer: PeerId) -> bool {
        let tries = self.timeouts.entry(peer).or_default();
        *tries += 1;
        let again = *tries < TRIES && self.owners(|other| other != peer).len() < self.least();
        if again {
            self.asked.remove(&peer);
        }
        again
    }

    /// A peer refused its copy. One whose disk cannot take it counts as dead.
    pub(super) fn refused(&mut self, peer: PeerId, error: &Error) {
        match error {
            Error::Unreachable { .. } | Error::Timeout { .. } | Error::NotReady { .. } => self.unreachable.insert(peer),
            Error::DiskFull { .. } | Error::DiskFailed { .. } => self.unreachable.insert(peer),
            _ => self.refused.insert(peer),
        };
    }

    /// Whether all wanted copies are made.
    pub(super) fn is_done(&self) -> bool {
        self.have.len() >= self.replicas
    }

    /// The number of copies that is enough: one on every responsive owner, and at least
    /// two if there are two. Members without weight hold nothing; if none has weight,
    /// the put fails.
    pub(super) fn needed(&self) -> usize {
        let answers = |peer: &PeerId| !self.unreachable.contains(peer) && !self.unresponsive.contains(peer);
        let answering = self.owning().filter(|peer| self.have.contains(peer) || answers(peer)).count();
        self.least().max(self.replicas.min(answering)).max(1)
    }

    fn least(&self) -> usize {
        2.min(self.replicas).min(self.owning().count())
    }

    fn owning(&self) -> impl Iterator<Item = PeerId> {
        self.layout.members.iter().filter(|member| member.weight > 0).map(|member| member.id)
    }

    /// The first peer that did not acknowledge its copy.
    pub(super) fn unanswering(&self) -> Option<PeerId> {
        let is_silent = |peer: &PeerId| self.unresponsive.contains(peer) || self.unreachable.contains(peer);
        self.owning().find(|peer| self.asked.contains(peer) && is_silent(peer) && !self.have.contains(peer))
    }
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use shoal_types::{Layout, Member, MeshId};

    use super::*;

    /// A mesh of so many peers, and their rank for a chunk.
    fn mesh(peers: u8) -> (ClusterMap, ChunkId, Vec<PeerId>) {
        let member = |n: u8| Member {
            id: PeerId::from_bytes([n; 32]),
            name: format!("peer-{n}"),
            zone: String::new(),
            weight: 100,
            revision: 0,
            since: 1,
        };
        let members = (1..=peers).map(member).collect();
        let mesh = MeshId::from_bytes([1; 16]);
        let layout = ClusterMap::new(Arc::new(Layout::settled(mesh, 1, members, 3)));
        let chunk = ChunkId::of(b"chunk");
        let ranks = layout.owners_where(chunk, peers as usize, |_| true);
        (layout, chunk, ranks)
    }

    fn targets<'a>(of: &'a (ClusterMap, ChunkId, Vec<PeerId>), unresponsive: &[usize]) -> WriteTargets<'a> {
        let unresponsive = unresponsive.iter().map(|rank| of.2[*rank]).collect();
        WriteTargets::new(&of.0, of.1, 3, BTreeSet::new(), unresponsive)
    }

    #[test]
    fn the_next_in_rank_is_asked_at_once_for_an_unresponsive_peer() {
        let mesh = mesh(5);
        let mut targets = targets(&mesh, &[1]);
        assert_eq!(targets.next(), [mesh.2[0], mesh.2[2], mesh.2[3]]);
        assert_eq!(targets.left_out(), [mesh.2[1]]);
        assert_eq!((targets.next(), targets.needed()), (vec![], 3));
    }

    #[test]
    fn the_next_in_rank_is_asked_beside_a_late_peer_and_either_counts() {
        let mesh = mesh(4);
        let mut targets = targets(&mesh, &[]);
        assert_eq!(targets.next(), mesh.2[..3]);
        targets.late(mesh.2[0]);
        assert_eq!(targets.next(), [mesh.2[3]]);
        targets.have.extend([mesh.2[1], mesh.2[2]]);
        assert!(!targets.is_done());
        targets.have.insert(mesh.2[0]);
        assert!(targets.is_done() && targets.next().is_empty());
    }

    #[test]
    fn of_three_members_the_unresponsive_one_is_not_counted_on() {
        let mesh = mesh(3);
        let mut targets = targets(&mesh, &[1]);
        assert_eq!(targets.next(), [mesh.2[0], mesh.2[2]]);
        assert_eq!((targets.needed(), targets.left_out()), (2, vec![mesh.2[1]]));
    }

    #[test]
    fn there_are_two_copies_at_least_and_an_unresponsive_peer_is_asked_for_one_of_them() {
        let mesh = mesh(3);
        let mut targets = targets(&mesh, &[0, 1]);
        assert_eq!(targets.next().len(), 3);
        targets.have.insert(mesh.2[2]);
        targets.refused(mesh.2[0], &Error::Timeout { what: "it".into(), ms: 1 });
        assert_eq!((targets.next(), targets.needed()), (vec![], 2));
        targets.have.insert(mesh.2[1]);
        assert_eq!((targets.needed(), targets.unanswering()), (2, Some(mesh.2[0])));
    }

    #[test]
    fn who_refuses_is_stood_in_for_and_counts_as_there() {
        let mesh = mesh(4);
        let mut targets = targets(&mesh, &[]);
        let busy = |peer| Error::Busy { peer, retry_after_ms: 1 };
        assert_eq!(targets.next().len(), 3);
        targets.refused(mesh.2[0], &busy(mesh.2[0]));
        assert_eq!(targets.next(), [mesh.2[3]]);
        targets.refused(mesh.2[3], &busy(mesh.2[3]));
        targets.have.extend([mesh.2[1], mesh.2[2]]);
        assert_eq!((targets.next(), targets.needed(), targets.unanswering()), (vec![], 3, None));
    }

    #[test]
    fn a_disk_that_refuses_counts_as_dead_and_two_copies_are_still_needed() {
        let mesh = mesh(4);
        let mut targets = targets(&mesh, &[]);
        let full = |peer| Error::DiskFull { peer, free_bytes: 1, needed_bytes: 2 };
        assert_eq!(targets.next().len(), 3);
        targets.refused(mesh.2[0], &full(mesh.2[0]));
        assert_eq!((targets.next(), targets.needed()), (vec![mesh.2[3]], 3));
        targets.refused(mesh.2[1], &Error::DiskFailed { peer: mesh.2[1], why: String::new() });
        assert_eq!(targets.needed(), 2);
        targets.refused(mesh.2[2], &full(mesh.2[2]));
        assert_eq!(targets.needed(), 2);
    }

    /// The put was refused, though an unresponsive peer would have taken its copy.
    #[test]
    fn an_unresponsive_peer_is_asked_where_another_refuses() {
        let mesh = mesh(4);
        let mut targets = targets(&mesh, &[0]);
        assert_eq!(targets.next(), mesh.2[1..]);
        targets.refused(mesh.2[1], &Error::Busy { peer: mesh.2[1], retry_after_ms: 1 });
        assert_eq!(targets.next(), [mesh.2[0]]);
        targets.have.extend([mesh.2[0], mesh.2[2], mesh.2[3]]);
        assert!(targets.is_done() && targets.have.len() >= targets.needed());
    }

    /// Of two members one was late once, as its disk stood still for a minute, and the put failed.
    #[test]
    fn who_is_late_is_asked_again_where_there_are_not_two_copies_without_it() {
        let pair = mesh(2);
        let mut alone = targets(&pair, &[]);
        assert_eq!(alone.next(), pair.2);
        for _ in 1..TRIES {
            assert!(alone.is_asked_again(pair.2[1]));
            assert_eq!(alone.next(), [pair.2[1]]);
        }
        assert!(!alone.is_asked_again(pair.2[1]));
        let mesh = mesh(3);
        let mut targets = targets(&mesh, &[]);
        assert_eq!(targets.next().len(), 3);
        assert!(!targets.is_asked_again(mesh.2[1]), "the other two are enough");
    }
}
