//! Owners that are skipped for the rest of a round.

use std::collections::BTreeMap;

use parking_lot::Mutex;
use shoal_types::{Error, PeerId};

use crate::repair::scheduler::is_of_a_disk;

/// The errors of a round. An owner that does not answer, or whose disk takes nothing,
/// is skipped until the next round, so that the others are still repaired.
#[derive(Default)]
pub(super) struct SkippedTargets(Mutex<SkipState>);

#[derive(Default)]
struct SkipState {
    owners: BTreeMap<PeerId, SkipReason>,
    /// The first disk error.
    refusal: Option<Error>,
    /// The first error of another kind.
    other: Option<Error>,
    /// Whether there was an error other than a full disk.
    lacks_more_than_room: bool,
    /// Whether no other member could take a replica for which an owner had no room.
    lacks_stand_in: bool,
}

/// Why an owner is skipped, the mildest reason first.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum SkipReason {
    /// Its disk has no room for chunks of so many bytes.
    Full { bytes: u64 },
    /// Its disk takes nothing.
    Failed,
    /// It does not answer.
    Silent,
}

impl SkippedTargets {
    /// An owner refused a chunk of so many bytes, or did not report its chunks.
    pub(super) fn note(&self, owner: PeerId, bytes: u64, error: Error) {
        let why = match &error {
            Error::DiskFull { .. } => Some(SkipReason::Full { bytes }),
            Error::DiskFailed { .. } => Some(SkipReason::Failed),
            // It is busy and takes others later.
            Error::Busy { .. } => None,
            _ => Some(SkipReason::Silent),
        };
        if let Some(why) = why {
            let owners = &mut self.0.lock().owners;
            let known = owners.entry(owner).or_insert(why);
            *known = match (*known, why) {
                (SkipReason::Full { bytes: one }, SkipReason::Full { bytes: other }) => {
                    SkipReason::Full { bytes: one.min(other) }
                }
                (one, other) => one.max(other),
            };
        }
        self.remember(error);
    }

    /// Notes an error that is not an owner's.
    pub(super) fn remember(&self, error: Error) {
        let state = &mut *self.0.lock();
        state.lacks_more_than_room |= !matches!(error, Error::DiskFull { .. });
        let place = if is_of_a_disk(&error) { &mut state.refusal } else { &mut state.other };
        place.get_or_insert(error);
    }

    /// Whether to ask an owner for its chunks.
    pub(super) fn answers(&self, owner: PeerId) -> bool {
        self.0.lock().owners.get(&owner) != Some(&SkipReason::Silent)
    }

    /// Whether to send an owner a chunk of so many bytes.
    pub(super) fn takes(&self, owner: PeerId, bytes: u64) -> bool {
        match self.0.lock().owners.get(&owner) {
            None => true,
            Some(SkipReason::Full { bytes: refused }) => bytes < *refused,
            Some(SkipReason::Failed | SkipReason::Silent) => false,
        }
    }

    /// Whether an owner has no room for a chunk of so many bytes.
    pub(super) fn is_full(&self, owner: PeerId, bytes: u64) -> bool {
        matches!(self.0.lock().owners.get(&owner), Some(SkipReason::Full { bytes: refused }) if bytes >= *refused)
    }

    /// Notes that no other member can take a replica in the place of a full owner.
    pub(super) fn note_no_stand_in(&self) {
        self.0.lock().lacks_stand_in = true;
    }

    /// Whether there was another member for each replica that found no room at its owner.
    pub(super) fn has_all_stand_ins(&self) -> bool {
        !self.0.lock().lacks_stand_in
    }

    /// Whether all was sent for which the owners have room.
    pub(super) fn lacks_only_room(&self) -> bool {
        !self.0.lock().lacks_more_than_room
    }

    /// Why the round is incomplete: a disk error rather than another one.
    pub(super) fn into_result(self) -> shoal_types::Result<()> {
        let state = self.0.into_inner();
        state.refusal.or(state.other).map_or(Ok(()), Err)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn peer(n: u8) -> PeerId {
        PeerId::from_bytes([n; 32])
    }

    #[test]
    fn a_full_disk_is_sent_what_is_smaller_and_a_silent_peer_nothing() {
        let skipped = SkippedTargets::default();
        let full = || Error::DiskFull { peer: peer(1), free_bytes: 1, needed_bytes: 2 };
        skipped.note(peer(2), 0, Error::Timeout { what: "it".into(), ms: 1 });
        skipped.note(peer(1), 100, full());
        skipped.note(peer(1), 200, full());
        assert!(skipped.answers(peer(1)) && skipped.takes(peer(1), 99));
        assert!(!skipped.takes(peer(1), 100));
        assert!(!skipped.answers(peer(2)) && !skipped.takes(peer(2), 1));
        skipped.note(peer(3), 100, Error::Busy { peer: peer(3), retry_after_ms: 1 });
        assert!(skipped.answers(peer(3)) && skipped.takes(peer(3), 100));
        skipped.note(peer(1), 1, Error::DiskFailed { peer: peer(1), why: String::new() });
        assert!(skipped.answers(peer(1)) && !skipped.takes(peer(1), 1));
        assert_eq!(skipped.into_result(), Err(full()));
    }
}
