//! Remembers how far the slow scrub is: a machine that is switched off each night would
//! otherwise read the same copies each day.
//!
//! The note is a stored [`ScrubCheckpoint`]. One that is missing
//! or unreadable means the beginning.

use std::sync::Arc;
use std::time::Duration;

use serde::{Deserialize, Serialize};
use shoal_ports::Store;
use shoal_stored::{Kind, Stored};
use shoal_types::{ChunkId, LastScrub, Result};

use crate::repair::Repair;

const NOTE: &str = "scrub-place";

/// The shortest time between two writes of the note. Copies read since then are read
/// again after a restart.
const KEPT_EVERY: Duration = Duration::from_secs(300);

#[derive(Debug, Clone, Copy, PartialEq, Eq, Default, Serialize, Deserialize)]
pub(super) struct ScrubCheckpoint {
    pub(super) after: Option<ChunkId>,
    /// The result so far.
    pub(super) pass: LastScrub,
}

impl Stored for ScrubCheckpoint {
    const KIND: Kind = Kind::ScrubCheckpoint;
}

impl ScrubCheckpoint {
    fn of(store: &dyn Store) -> Result<Self> {
        store.note_get(NOTE)?.map_or_else(|| Ok(Self::default()), |note| shoal_stored::decode(&note))
    }

    fn put(self, store: &dyn Store) -> Result<()> {
        store.note_put(NOTE, &shoal_stored::encode(&self)?)
    }
}

/// Writes the checkpoint now and then.
#[derive(Default)]
pub(super) struct CheckpointWriter {
    /// When it was written last since the start.
    at: Option<Duration>,
    /// What the note contains.
    kept: ScrubCheckpoint,
}

impl CheckpointWriter {
    /// The last checkpoint, with its writer.
    pub(super) async fn find(repair: &Arc<Repair>) -> (Self, ScrubCheckpoint) {
        let store = repair.ports.store.clone();
        let kept = repair.blocking(move || ScrubCheckpoint::of(&*store)).await.unwrap_or_else(|error| {
            tracing::info!(%error, "the scrub's position is unknown, starting anew");
            ScrubCheckpoint::default()
        });
        (Self { at: None, kept }, kept)
    }

    /// Writes the checkpoint, unless that was done a moment ago. The end of a scrub is
    /// always written.
    pub(super) async fn keep(&mut self, repair: &Arc<Repair>, place: ScrubCheckpoint) {
        let now = repair.ports.clock.now();
        let is_recent = self.at.is_some_and(|at| now.saturating_sub(at) < KEPT_EVERY);
        if place == self.kept || is_recent && place != ScrubCheckpoint::default() {
            return;
        }
        // One that fails is not tried again at the next copy.
        (self.at, self.kept) = (Some(now), place);
        let store = repair.ports.store.clone();
        if let Err(error) = repair.blocking(move || place.put(&*store)).await {
            tracing::info!(%error, "could not store the scrub's position");
        }
    }
}

#[cfg(test)]
mod tests {
    use shoal_mocks::Store as Kept;

    use super::*;

    #[test]
    fn a_place_reads_back_and_what_is_no_place_is_the_beginning_or_told() {
        let store = Kept::default();
        assert_eq!(ScrubCheckpoint::of(&store), Ok(ScrubCheckpoint::default()));
        let pass = LastScrub { copies: 3, bytes: 30, bad: 1, mended: 1, ended_ms: 0 };
        let place = ScrubCheckpoint { after: Some(ChunkId::of(b"it")), pass };
        place.put(&store).unwrap();
        assert_eq!(ScrubCheckpoint::of(&store), Ok(place));
        store.note_put(NOTE, b"?").unwrap();
        assert!(ScrubCheckpoint::of(&store).is_err());
    }
}
