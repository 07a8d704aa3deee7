//! Follows which members of a layout are not live, without a walk through all of them.

use std::collections::BTreeSet;
use std::sync::Arc;

use shoal_types::{Layout, PeerId};

use crate::common::member_table::{MemberEntry, MemberTable};

/// The members that were not live at the last look.
#[derive(Default)]
pub(crate) struct UnreachableMembers {
    /// The layout, and the version of the member table.
    as_of: Option<(Arc<Layout>, u64)>,
    peers: BTreeSet<PeerId>,
}

impl UnreachableMembers {
    /// The result of [`find_unreachable`]. Under the same layout as last time, it looks only at the changes since.
    pub(crate) fn update(&mut self, layout: &Arc<Layout>, table: &MemberTable) -> &BTreeSet<PeerId> {
        let before = self.as_of.replace((layout.clone(), table.version));
        let version = before.filter(|(before, _)| Arc::ptr_eq(before, layout)).map(|(_, version)| version);
        match version.and_then(|version| table.changed_since(version)) {
            Some(changed) => changed.for_each(|peer| {
                match !table.is_live(peer) && layout.involves(peer) {
                    true => self.peers.insert(peer),
                    false => self.peers.remove(&peer),
                };
            }),
            None => self.peers = find_unreachable(layout, table),
        }
        &self.peers
    }
}

/// The members of both groups that are not live in the table. This peer, which has no entry, is among them.
pub(crate) fn find_unreachable(layout: &Layout, table: &MemberTable) -> BTreeSet<PeerId> {
    let members = layout.groups().flat_map(|group| table.beside(group));
    members.filter(|(_, entry)| !entry.is_some_and(MemberEntry::is_live)).map(|(member, _)| member.id).collect()
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use shoal_mocks::info;
    use shoal_types::{Health, Member, MeshId};

    use super::*;

    fn member(n: u8) -> Member {
        Member { id: info(n).id, name: String::new(), zone: String::new(), weight: 1, revision: 0, since: 1 }
    }

    #[test]
    fn following_the_changes_finds_the_same_members_as_a_walk() {
        let settled = Layout::first(MeshId::from_bytes([1; 16]), member(1), 3);
        let layouts = [settled.enter_joint((2..7).map(member).collect()), settled].map(Arc::new);
        let (mut table, mut followed) = (MemberTable::default(), UnreachableMembers::default());
        for step in 0..500u64 {
            // Now and then more changes than the table remembers.
            for change in 0..if step % 70 == 0 { 500 } else { step % 3 } {
                let [n, kind, ..] = *blake3::hash(&(step << 16 | change).to_le_bytes()).as_bytes();
                let entry = [None, Some(Health::Dead), Some(Health::Alive)][usize::from(kind % 3)].map(|health| {
                    let (linked, since) = (kind > 64, Duration::ZERO);
                    MemberEntry { addresses: [].into(), incarnation: 1, info: None, health, linked, since }
                });
                table.set(info(1 + n % 9).id, entry);
            }
            let layout = &layouts[step as usize / 100 % 2];
            assert_eq!(*followed.update(layout, &table), find_unreachable(layout, &table), "step {step}");
        }
    }
}
