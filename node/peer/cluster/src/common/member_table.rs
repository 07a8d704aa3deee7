use std::collections::btree_map::Entry;
use std::collections::{BTreeMap, VecDeque};
use std::sync::Arc;
use std::time::Duration;

use shoal_types::{Health, Member, PeerId, PeerInfo};

/// Changes whose peers are remembered. A reader that has missed more looks at all entries.
const CHANGES_KEPT: usize = 128;

/// Another peer, as this one sees it.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct MemberEntry {
    /// Where it can be dialled.
    pub addresses: Arc<[String]>,
    /// Grows when it starts, and when it refutes that it is dead.
    pub incarnation: u64,
    /// What it reported about itself on the last link.
    pub info: Option<Arc<PeerInfo>>,
    /// As SWIM reports it.
    pub health: Health,
    /// Whether there is a link to it now.
    pub linked: bool,
    /// When this health was first seen, by the monotonic clock.
    pub since: Duration,
}

impl MemberEntry {
    /// Whether it can be given work and data: it is linked, and not declared dead.
    pub fn is_live(&self) -> bool {
        self.linked && !self.is_gone()
    }

    /// Whether it has said that it is a guest.
    pub fn is_guest(&self) -> bool {
        self.info.as_deref().is_some_and(|info| info.is_guest)
    }

    /// Whether the mesh continues without it: temporary replicas take its place.
    pub fn is_gone(&self) -> bool {
        match self.health {
            Health::Alive | Health::Suspected => false,
            Health::Leaving | Health::Dead => true,
        }
    }
}

/// All other peers, as `membership` sees them.
#[derive(Debug, Default)]
pub struct MemberTable {
    /// Without this peer.
    pub entries: BTreeMap<PeerId, MemberEntry>,
    /// Counts the changes of entries.
    pub version: u64,
    /// Peers that were not admitted lately: address and reason.
    pub refusals: Vec<(String, String)>,
    /// Since when the members of the layout are gone whose entries SWIM has dropped, which it does after a day.
    pub(crate) forgotten: BTreeMap<PeerId, Duration>,
    /// When this peer last found a majority of the members again, after it had lost that.
    pub(crate) returned_at: Option<Duration>,
    /// The peers of the last changes, oldest first.
    pub(crate) changed: VecDeque<PeerId>,
    /// The number of live entries.
    pub(crate) live_count: usize,
}

impl MemberTable {
    /// Sets or removes an entry; returns whether that is a change.
    pub fn set(&mut self, peer: PeerId, entry: Option<MemberEntry>) -> bool {
        self.replace(peer, |_| entry)
    }

    /// Like [`MemberTable::set`], with an entry that is made from the one before.
    pub(crate) fn replace(
        &mut self,
        peer: PeerId,
        make: impl FnOnce(Option<&MemberEntry>) -> Option<MemberEntry>,
    ) -> bool {
        let (before, is_live) = match self.entries.entry(peer) {
            Entry::Vacant(place) => match make(None) {
                Some(entry) => (None, place.insert(entry).is_live()),
                None => return false,
            },
            Entry::Occupied(mut place) => match make(Some(place.get())) {
                Some(entry) if entry == *place.get() => return false,
                Some(entry) => (Some(place.insert(entry)), place.get().is_live()),
                None => (Some(place.remove()), false),
            },
        };
        let was_live = before.is_some_and(|before| before.is_live());
        self.live_count = (self.live_count + usize::from(is_live)).saturating_sub(usize::from(was_live));
        self.version += 1;
        if self.changed.len() >= CHANGES_KEPT {
            self.changed.pop_front();
        }
        self.changed.push_back(peer);
        true
    }

    /// The peers whose entries have changed after a version, some perhaps twice. `None` if that is too long ago.
    pub(crate) fn changed_since(&self, version: u64) -> Option<impl Iterator<Item = PeerId>> {
        let missed = usize::try_from(self.version.checked_sub(version)?).ok()?;
        Some(self.changed.range(self.changed.len().checked_sub(missed)?..).copied())
    }

    /// Notes since when a peer is gone, before its entry is removed. Only members of the layout are remembered.
    pub(crate) fn remember_absence(&mut self, peer: PeerId, is_member: impl Fn(PeerId) -> bool) {
        self.forgotten.extend(self.entries.get(&peer).map(|entry| (peer, entry.since)));
        self.forgotten.retain(|peer, _| is_member(*peer));
    }

    /// Since when a member with this entry is gone, if it is. One that was never seen counts from `started`.
    pub(crate) fn gone_since(&self, peer: PeerId, entry: Option<&MemberEntry>, started: Duration) -> Option<Duration> {
        match entry {
            Some(entry) => entry.is_gone().then_some(entry.since),
            None => Some(self.forgotten.get(&peer).copied().unwrap_or(started)),
        }
    }

    /// Whether a peer can be given work and data; see [`MemberEntry::is_live`].
    pub fn is_live(&self, peer: PeerId) -> bool {
        self.entries.get(&peer).is_some_and(MemberEntry::is_live)
    }

    /// The number of peers that can be given work and data.
    pub fn live_count(&self) -> usize {
        self.live_count
    }

    /// Whether a peer is known as a guest.
    pub fn is_guest(&self, peer: PeerId) -> bool {
        self.entries.get(&peer).is_some_and(MemberEntry::is_guest)
    }

    /// The live peers that may hold data, by id: all but guests.
    pub fn live_holders(&self) -> impl Iterator<Item = PeerId> {
        self.live().filter(|(_, entry)| !entry.is_guest()).map(|(peer, _)| peer)
    }

    /// The machine of a peer, hashed, if it has told.
    pub fn machine(&self, peer: PeerId) -> Option<u64> {
        Some(self.entries.get(&peer)?.info.as_ref()?.machine)
    }

    /// The members of a layout, sorted by id, each with its entry if there is one.
    pub(crate) fn beside<'a>(
        &'a self,
        members: &'a [Member],
    ) -> impl Iterator<Item = (&'a Member, Option<&'a MemberEntry>)> {
        let mut entries = self.entries.iter().peekable();
        members.iter().map(move |member| {
            while entries.next_if(|(peer, _)| **peer < member.id).is_some() {}
            (member, entries.next_if(|(peer, _)| **peer == member.id).map(|(_, entry)| entry))
        })
    }

    /// The live peers that are none of these members, which are sorted by id.
    pub(crate) fn live_outside(&self, members: &[Member]) -> impl Iterator<Item = PeerId> {
        let mut members = members.iter().peekable();
        self.live().map(|(peer, _)| peer).filter(move |peer| {
            while members.next_if(|member| member.id < *peer).is_some() {}
            members.next_if(|member| member.id == *peer).is_none()
        })
    }

    /// The peers that can be given work and data, by id.
    pub fn live(&self) -> impl Iterator<Item = (PeerId, &MemberEntry)> {
        self.entries.iter().filter(|(_, entry)| entry.is_live()).map(|(peer, entry)| (*peer, entry))
    }
}
