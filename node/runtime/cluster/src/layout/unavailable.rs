//! Members that cannot be sent anything.

use std::collections::BTreeSet;

use shoal_types::{Layout, PeerId};

use crate::common::lock;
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
    /// The members of a layout that cannot be sent anything now.
    pub fn unavailable_members(&self, layout: &Layout) -> UnavailableMembers {
        // Data that moves anyway gets all of its replicas before the old owners are released.
        let is_settled = !layout.is_joint() && layout.involves(self.me);
        let delay = Some(self.settings_of(layout.mesh).repair_delay()).filter(|delay| is_settled && !delay.is_zero());
        let is_awaited = |since| delay.is_some_and(|delay| self.ports.clock.now().saturating_sub(since) < delay);
        let in_force = self.layout().filter(|in_force| std::ptr::eq(&**in_force.layout(), layout));
        self.members.look(|table| {
            let mut peers = match &in_force {
                Some(in_force) => lock(&self.unreachable).update(in_force.layout(), table).clone(),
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
