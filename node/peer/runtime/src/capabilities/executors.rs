//! Finds the peers that can run the tasks of a job.

use std::collections::BTreeMap;

use shoal_messages::Capability;
use shoal_types::{PeerId, PeerInfo};

use super::KnownCapabilities;

/// The most tasks that any peer is given at once, whatever it reports.
const SLOTS_MAX: u32 = 1024;

/// A peer that can run tasks of a job.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct Executor {
    /// The most tasks that it gets at once.
    pub(crate) slots: u32,
    pub(crate) incarnation: u64,
    /// Whether it leaves the mesh or has a sick disk. It then gets work only if no other peer can.
    pub(crate) leaves: bool,
    pub(crate) is_guest: bool,
}

impl Executor {
    pub(crate) fn of(info: &PeerInfo) -> Self {
        Self {
            slots: info.slots.clamp(1, SLOTS_MAX),
            incarnation: info.incarnation,
            leaves: info.leaves,
            is_guest: info.is_guest,
        }
    }

    pub(crate) fn without_slots(self) -> Self {
        Self { slots: 0, ..self }
    }
}

impl KnownCapabilities {
    /// This peer and the live peers that can coordinate the same jobs. Another release might compute other bits.
    pub(crate) fn same_build(&self) -> BTreeMap<PeerId, Executor> {
        let mut present = self.peers_with(&self.coordinating_capability());
        present.entry(self.me).or_insert_with(|| Executor::of(&self.info()));
        present
    }

    /// The live peers of this release that have a capability, perhaps this one too.
    pub(crate) fn peers_with(&self, capability: &Capability) -> BTreeMap<PeerId, Executor> {
        let (ours, builds) = (self.info(), self.builds());
        let versions = builds.with(capability);
        self.members.look(|table| {
            let infos = table.live().filter_map(|(peer, entry)| entry.info.as_ref().map(|info| (peer, info)));
            let capable = infos.chain([(ours.id, &ours)]).filter(|(_, info)| versions.contains(&info.version.as_str()));
            let executor =
                |info: &PeerInfo| Executor { leaves: info.leaves || self.disks.is_sick(info.id), ..Executor::of(info) };
            capable.map(|(peer, info)| (peer, executor(info))).collect()
        })
    }
}

/// Gives no new tasks to members that leave, unless all do. Their running tasks may
/// end, and their outputs are read, but a new output would be lost when they go.
pub(crate) fn spare_leaving(workers: &mut BTreeMap<PeerId, Executor>) {
    if workers.values().any(|worker| !worker.leaves) {
        for worker in workers.values_mut().filter(|worker| worker.leaves) {
            worker.slots = 0;
        }
    }
}

#[cfg(test)]
mod tests {
    use shoal_mocks::info;

    use super::*;

    /// Slots of peers with two slots each, some of which leave.
    fn slots(leaving: &[bool]) -> Vec<u32> {
        let worker = |(n, leaves): (u8, &bool)| {
            let info = PeerInfo { leaves: *leaves, ..info(n) };
            (info.id, Executor::of(&info))
        };
        let mut workers = (1..).zip(leaving).map(worker).collect();
        spare_leaving(&mut workers);
        workers.values().map(|worker| worker.slots).collect()
    }

    #[test]
    fn who_leaves_is_given_nothing_while_somebody_stays() {
        assert_eq!(slots(&[false, true, false]), [2, 0, 2]);
        assert_eq!(slots(&[true, true, false]), [0, 0, 2]);
        assert_eq!(slots(&[false, false]), [2, 2]);
    }

    #[test]
    fn where_all_leave_they_do_the_work() {
        assert_eq!(slots(&[true, true]), [2, 2]);
        assert_eq!(slots(&[true]), [2]);
        assert!(slots(&[]).is_empty());
    }

    #[test]
    fn what_a_peer_says_of_its_slots_is_bounded() {
        let of = |slots| Executor::of(&PeerInfo { slots, ..info(1) }).slots;
        assert_eq!([of(0), of(7), of(u32::MAX)], [1, 7, SLOTS_MAX]);
    }
}
