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
        self.members.look(|table| {
            let mut absent = UnavailableMembers::default();
            let known = layout.groups().flat_map(|group| table.beside(group));
            for (member, entry) in known.filter(|(member, _)| member.id != self.me) {
                if !entry.is_some_and(MemberEntry::is_live) {
                    absent.peers.insert(member.id);
                }
                if entry.is_none_or(MemberEntry::is_gone) {
                    absent.gone.insert(member.id);
                }
            }
            absent
        })
    }
}
