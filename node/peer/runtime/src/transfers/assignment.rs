//! Chooses the peer for each transfer.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use parking_lot::Mutex;
use shoal_cluster::common::node::Node;
use shoal_types::{PeerId, PeerInfo};

/// How long a peer comes last after it has failed or declined a transfer.
const AVOIDED_FOR: Duration = Duration::from_secs(10);

/// What this peer has handed to each live peer.
#[derive(Default)]
pub(super) struct Assignments(Mutex<BTreeMap<PeerId, Load>>);

#[derive(Default, Clone, Copy)]
struct Load {
    running: usize,
    /// When it was last chosen: of equally busy peers, the one that has waited longest is next.
    chosen_at: Duration,
    avoided_until: Duration,
}

/// One transfer on one peer. It counts as running until it is dropped.
pub(super) struct Assignment<'a> {
    pub(super) peer: PeerId,
    of: &'a Assignments,
}

impl Assignments {
    /// Chooses the least busy peer that stays and has this version. If all have `failed`, it is this one.
    pub(super) fn choose(&self, node: &Node, failed: &BTreeSet<PeerId>) -> Assignment<'_> {
        let (ours, now) = (node.info(), node.ports.clock.now());
        let is_fit = |info: &PeerInfo| !info.leaves && !node.disks.is_sick(info.id) && info.version == ours.version;
        let mut peers: BTreeSet<PeerId> = node.members.look(|table| {
            table.live().filter(|(_, entry)| entry.info.as_deref().is_some_and(is_fit)).map(|(peer, _)| peer).collect()
        });
        peers.insert(node.me);
        let mut loads = self.0.lock();
        loads.retain(|peer, load| load.running > 0 || peers.contains(peer));
        let rank = |peer: &PeerId| {
            let load = loads.get(peer).copied().unwrap_or_default();
            (load.avoided_until > now, load.running, load.chosen_at)
        };
        let peer = peers.difference(failed).copied().min_by_key(rank).unwrap_or(node.me);
        let load = loads.entry(peer).or_default();
        (load.running, load.chosen_at) = (load.running + 1, now);
        Assignment { peer, of: self }
    }
}

impl Assignment<'_> {
    pub(super) fn avoid_peer(self, now: Duration) {
        self.of.0.lock().entry(self.peer).and_modify(|load| load.avoided_until = now + AVOIDED_FOR);
    }
}

impl Drop for Assignment<'_> {
    fn drop(&mut self) {
        self.of.0.lock().entry(self.peer).and_modify(|load| load.running = load.running.saturating_sub(1));
    }
}
