//! Members that cannot be sent anything.

use std::collections::BTreeSet;

use shoal_types::{Layout, PeerId};

use crate::common::member_table::MemberEntry;
use crate::common::node::Node;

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
        self.members.look(|table| {
            let mut absent = UnavailableMembers::default();
            let known = layout.groups().flat_map(|group| table.beside(group));
            for (member, entry) in known.filter(|(member, _)| member.id != self.me) {
                if !entry.is_some_and(MemberEntry::is_live) {
                    absent.peers.insert(member.id);
                }
                if let Some(since) = table.gone_since(member.id, entry, self.started) {
                    absent.gone.insert(member.id);
                    absent.awaited.extend(is_awaited(since).then_some(member.id));
                }
            }
            absent
        })
    }
}
