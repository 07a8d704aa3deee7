//! Members that cannot be sent anything.

use std::collections::BTreeSet;

use shoal_messages::{Request, Response};
use shoal_types::{Layout, PeerId};

use crate::common::node::Node;
use crate::common::unreachable::find_unreachable;

/// Members that cannot be sent anything.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct UnavailableMembers {
    /// All of them.
    pub peers: BTreeSet<PeerId>,
    /// Those among them that are dead or stopped: others take temporary replicas in
    /// their place. A member that only this peer cannot reach is not among them; the
    /// other owners send it what it lacks.
    pub gone: BTreeSet<PeerId>,
    /// Those of the gone whose replicas are not replaced yet, because of the mesh's repair delay.
    pub awaited: BTreeSet<PeerId>,
}

impl UnavailableMembers {
    /// Whether every member can be sent data.
    pub fn is_empty(&self) -> bool {
        self.peers.is_empty()
    }
}

impl Node {
    /// Like [`Node::unavailable_members`], but other owners whose disks fail or hang count as gone.
    pub fn unwritable_members(&self, layout: &Layout) -> UnavailableMembers {
        let mut absent = self.unavailable_members(layout);
        let is_settled = !layout.is_joint() && layout.involves(self.me);
        for (peer, disk) in self.disks.sick() {
            if peer != self.me && has_weight(layout, peer) && absent.gone.insert(peer) {
                absent.peers.insert(peer);
                let waited = self.ports.clock.now().saturating_sub(disk.since);
                if is_settled && waited < self.settings_of(layout.mesh).repair_delay() {
                    absent.awaited.insert(peer);
                }
            }
        }
        absent
    }

    /// The members with sick disks that a joint layout treats as dead. One that gets no data under the new layout
    /// and has handed over all of its own is not among them.
    pub async fn sick_members_away(&self, layout: &Layout) -> BTreeSet<PeerId> {
        let mut away = BTreeSet::new();
        for peer in self.disks.sick().into_keys().filter(|peer| layout.involves(*peer)) {
            let status = self.call(peer, Request::RebalanceStatus(layout.id()));
            if has_weight(layout, peer) || !matches!(status.await, Ok(Response::RebalanceStatus(Some(_)))) {
                away.insert(peer);
            }
        }
        away
    }

    /// The members of a layout that cannot be sent anything now.
    pub fn unavailable_members(&self, layout: &Layout) -> UnavailableMembers {
        // Data that moves anyway gets all of its replicas before the old owners are released.
        let is_settled = !layout.is_joint() && layout.involves(self.me);
        let delay = Some(self.settings_of(layout.mesh).repair_delay()).filter(|delay| is_settled && !delay.is_zero());
        let is_awaited = |since| delay.is_some_and(|delay| self.ports.clock.now().saturating_sub(since) < delay);
        let in_force = self.layout().filter(|in_force| std::ptr::eq(&**in_force.layout(), layout));
        self.members.look(|table| {
            let mut peers = match &in_force {
                Some(in_force) => self.unreachable.lock().update(in_force.layout(), table).clone(),
                None => find_unreachable(layout, table),
            };
            peers.remove(&self.me);
            let (mut gone, mut awaited) = (BTreeSet::new(), BTreeSet::new());
            for peer in peers.iter().copied() {
                if let Some(since) = table.gone_since(peer, table.entries.get(&peer), self.started) {
                    gone.insert(peer);
                    awaited.extend(is_awaited(since).then_some(peer));
                }
            }
            UnavailableMembers { peers, gone, awaited }
        })
    }
}

fn has_weight(layout: &Layout, peer: PeerId) -> bool {
    layout.member(peer).is_some_and(|member| member.weight > 0)
}
