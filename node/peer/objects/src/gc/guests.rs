//! Keeps the chunks that guests use, without depending on any guest.
//!
//! A collection asks the live guests for their chunks, and goes on without those that do not answer. Such a guest may
//! still list what it wrote, until its lease ends. See `docs/design/gc.md`.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use futures::{StreamExt, stream};
use parking_lot::Mutex;
use shoal_cluster::common::cluster_map::ClusterMap;
use shoal_cluster::common::member_table::MemberEntry;
use shoal_types::PeerId;

use crate::gc::Gc;

/// The grace period of a guest's leases, which end after half of it. The other half is longer than it takes to declare
/// a frozen guest dead, which closes its links.
pub(super) const GUEST_GRACE: Duration = Duration::from_secs(20);

/// Guests that are asked at once.
const ASKED_AT_ONCE: usize = 64;

/// When each guest last wrote or claimed a chunk here. Entries older than [`GUEST_GRACE`] make room for new ones.
#[derive(Default)]
pub(super) struct GuestWrites(Mutex<BTreeMap<PeerId, Duration>>);

/// What guests hold.
#[derive(Default)]
pub(super) struct GuestHolds {
    pub(super) chunks: BTreeSet<u64>,
    /// The guests that have answered.
    pub(super) answered: BTreeSet<PeerId>,
}

impl Gc {
    /// Notes that a peer is about to write or claim chunks here.
    pub fn note_writer(&self, peer: PeerId) {
        let is_member = self.layout().is_some_and(|layout| layout.involves(peer));
        if !is_member && self.members.look(|table| table.entries.get(&peer).is_none_or(may_be_guest)) {
            let (now, mut writes) = (self.ports.clock.now(), self.guest_writes.0.lock());
            if writes.insert(peer, now).is_none() {
                writes.retain(|_, at| now < *at + GUEST_GRACE);
            }
        }
    }

    /// The chunks that the live guests hold. A silent one is asked again until it is gone, or `patience` is over.
    pub(super) async fn held_by_guests(&self, patience: Duration) -> GuestHolds {
        let guests: Vec<PeerId> = self
            .members
            .look(|table| table.live().filter(|(_, entry)| entry.is_guest()).map(|(peer, _)| peer).collect());
        let until = self.ports.clock.now() + patience;
        let asked = stream::iter(guests).map(|guest| self.held_by_guest(guest, until));
        let (mut asked, mut holds) = (asked.buffer_unordered(ASKED_AT_ONCE), GuestHolds::default());
        while let Some(answer) = asked.next().await {
            if let Some((guest, chunks)) = answer {
                holds.answered.insert(guest);
                holds.chunks.extend(chunks);
            }
        }
        holds
    }

    /// How long it takes until no guest that has not `answered` can list a chunk that it wrote here so far.
    pub(super) fn guest_leases_end_in(&self, layout: &ClusterMap, answered: &BTreeSet<PeerId>) -> Duration {
        let is_silent = |peer: &PeerId| !answered.contains(peer) && !layout.involves(*peer);
        let last_write = self.guest_writes.0.lock().iter().filter(|(peer, _)| is_silent(peer)).map(|(_, at)| *at).max();
        // Writes before this peer's start were not noted.
        let is_any_silent =
            self.members.look(|table| table.entries.iter().any(|(peer, entry)| is_silent(peer) && may_be_guest(entry)));
        let since = last_write.or(is_any_silent.then_some(self.started));
        since.map_or(Duration::ZERO, |since| (since + GUEST_GRACE).saturating_sub(self.ports.clock.now()))
    }

    async fn held_by_guest(&self, guest: PeerId, until: Duration) -> Option<(PeerId, Vec<u64>)> {
        while self.is_live(guest) {
            match self.held_at(guest).await {
                Ok(chunks) => return Some((guest, chunks)),
                Err(error) => tracing::debug!(%error, guest = %guest.short(), "a guest did not say what it holds"),
            }
            if self.ports.clock.now() >= until {
                break;
            }
            self.ports.clock.sleep(self.config.timing.tick).await;
        }
        None
    }
}

fn may_be_guest(entry: &MemberEntry) -> bool {
    entry.info.is_none() || entry.is_guest()
}
