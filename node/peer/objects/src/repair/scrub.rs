//! Reads all copies on the disk, to find damaged ones before somebody needs them.
//!
//! Each peer reads its copies one after the other, evenly over the scrub interval. A
//! damaged copy is set aside and replaced from another holder. After a restart it
//! continues where it was (`checkpoint`). A scrub on demand runs beside it
//! (`on_demand`).

mod checkpoint;
pub mod on_demand;

use std::sync::Arc;
use std::time::Duration;

use shoal_cluster::common::background;
use shoal_cluster::common::disks::DiskCall;
use shoal_ports::Store;
use shoal_types::{ChunkId, DiskState, Error, LastScrub, ReplicationFactor, Result};

use crate::repair::Repair;
use crate::repair::scrub::checkpoint::{CheckpointWriter, ScrubCheckpoint};

/// The shortest pause between two copies.
const PAUSE_MIN: Duration = Duration::from_millis(20);

/// After a start, the next copy is read within this time: a peer may never run as long
/// as the normal pause.
const FIRST_WITHIN: Duration = Duration::from_secs(300);

/// How often the copies are counted while waiting.
const COUNTED_EVERY: Duration = Duration::from_secs(600);

/// The longest pause after an error.
const AGAIN_WITHIN: Duration = Duration::from_secs(60);

/// The note with the result of the last complete scrub.
const NOTE: &str = "scrub";

/// The result of reading a copy.
enum ReplicaCheck {
    Good,
    /// It was deleted meanwhile; nobody counts on it.
    Gone,
    /// It was bad, and was replaced.
    Mended,
    /// It was bad and could not be replaced: no other holder can be read, or the disk
    /// refuses it.
    Bad,
}

impl Repair {
    /// Scrubs for as long as the peer lives.
    pub async fn run_scrub(self: Arc<Self>) {
        let (mut keeper, ScrubCheckpoint { mut after, mut pass }) = CheckpointWriter::find(&self).await;
        let mut within = FIRST_WITHIN;
        loop {
            self.next_scrub_due(within).await;
            within = Duration::MAX;
            match background::record_round(self.scrub_next(after, &mut pass).await) {
                Ok(None) => {
                    // A failure is logged and counted.
                    let _ = self.scrub_registers(&mut pass).await;
                    self.note_scrub(pass).await;
                    (after, pass) = (None, LastScrub::default());
                }
                Ok(found) => after = found,
                Err(error) => {
                    tracing::info!(%error, "scrub could not read the copies");
                    within = AGAIN_WITHIN;
                }
            }
            keeper.keep(&self, ScrubCheckpoint { after, pass }).await;
        }
    }

    /// Waits until the next copy is due, `within` that time at most. The number of
    /// copies may change meanwhile.
    async fn next_scrub_due(&self, within: Duration) {
        let clock = &self.ports.clock;
        let since = clock.now();
        loop {
            let wait = match self.scrub_pause().await {
                Ok(pause) => pause.min(within).saturating_sub(clock.now().saturating_sub(since)).min(COUNTED_EVERY),
                Err(error) => {
                    tracing::debug!(%error, "scrub could not count the copies");
                    AGAIN_WITHIN
                }
            };
            if wait.is_zero() {
                return;
            }
            clock.sleep(wait).await;
        }
    }

    /// The result of the last scrub that read all copies here.
    pub async fn last_scrub(&self) -> Result<Option<LastScrub>> {
        let store = self.ports.store.clone();
        let note = self.on_disk(DiskCall::RegisterRead, move || store.note_get(NOTE)).await?;
        note.map(|note| shoal_stored::decode(&note)).transpose()
    }

    /// Stores the result of a complete scrub.
    async fn note_scrub(&self, pass: LastScrub) {
        if pass.copies == 0 {
            return;
        }
        let (store, ended_ms) = (self.ports.store.clone(), self.ports.clock.wall_ms());
        let kept =
            self.blocking(move || store.note_put(NOTE, &shoal_stored::encode(&LastScrub { ended_ms, ..pass })?)).await;
        if let Err(error) = kept {
            tracing::info!(%error, "could not store the result of the scrub");
        }
    }

    /// The pause after each copy, and after the last one.
    async fn scrub_pause(&self) -> Result<Duration> {
        let store = self.ports.store.clone();
        let chunks = self.blocking(move || store.usage()).await?.chunks;
        let chunks = u32::try_from(chunks).unwrap_or(u32::MAX).saturating_add(1);
        Ok((self.config.timing.scrub / chunks).max(PAUSE_MIN))
    }

    /// Verifies the files of the registers. Damage in them counts as one bad copy, and is an error if it remains.
    async fn scrub_registers(&self, pass: &mut LastScrub) -> Result<()> {
        let store = self.ports.store.clone();
        let repaired = self.blocking(move || Ok(store.register_scrub())).await?;
        pass.bad += u64::from(repaired != Ok(false));
        pass.mended += u64::from(repaired == Ok(true));
        repaired.map(drop).inspect_err(|error| tracing::warn!(%error, "the scrub of the registers has failed"))
    }

    /// Checks the next copy and adds it to the result; `None` at the end.
    async fn scrub_next(&self, after: Option<ChunkId>, pass: &mut LastScrub) -> Result<Option<ChunkId>> {
        let store = self.ports.store.clone();
        let found = self
            .blocking(move || {
                let Some(chunk) = store.chunk_list(after, 1)?.first().copied() else {
                    return Ok(None);
                };
                Ok(Some((chunk, store.chunk_len(chunk)?.unwrap_or(0))))
            })
            .await?;
        let Some((chunk, bytes)) = found else {
            return Ok(None);
        };
        match self.scrub_one(chunk).await? {
            ReplicaCheck::Good => {}
            ReplicaCheck::Gone => return Ok(Some(chunk)),
            ReplicaCheck::Mended => (pass.bad, pass.mended) = (pass.bad + 1, pass.mended + 1),
            ReplicaCheck::Bad => pass.bad += 1,
        }
        (pass.copies, pass.bytes) = (pass.copies + 1, pass.bytes + u64::from(bytes));
        Ok(Some(chunk))
    }

    /// Reads a copy here, and replaces a bad one from another holder.
    ///
    /// # Errors
    /// Only if the copy cannot be judged: the peer is stopping, or all of its data is
    /// gone.
    async fn scrub_one(&self, chunk: ChunkId) -> Result<ReplicaCheck> {
        if !self.chunks.guard.is_kept(chunk) {
            return Ok(ReplicaCheck::Gone);
        }
        let store = self.ports.store.clone();
        let (copies, found) = self.blocking(move || look(&*store, chunk)).await?;
        match found {
            Ok(ReplicaCondition::Good) => return Ok(ReplicaCheck::Good),
            Ok(ReplicaCondition::Deleted) => return Ok(ReplicaCheck::Gone),
            Ok(ReplicaCondition::Rotten) => tracing::warn!(chunk = %chunk.short(), "a damaged copy was set aside"),
            Err(error) => tracing::warn!(%error, chunk = %chunk.short(), "could not read a copy"),
        }
        match self.chunks.heal(chunk, copies).await {
            Ok(()) => Ok(ReplicaCheck::Mended),
            Err(error @ Error::NotReady { .. }) => Err(error),
            Err(error) => {
                tracing::warn!(%error, chunk = %chunk.short(), "could not replace a damaged copy");
                Ok(ReplicaCheck::Bad)
            }
        }
    }
}

/// What was found in the place of a copy.
#[derive(Debug, PartialEq, Eq)]
enum ReplicaCondition {
    Good,
    Rotten,
    /// Garbage collection or repair deleted it: it may have been whole.
    Deleted,
}

/// Reads a copy. Returns the number of copies that the chunk is to have, and what was
/// found.
fn look(store: &dyn Store, chunk: ChunkId) -> Result<(ReplicationFactor, Result<ReplicaCondition>)> {
    let copies = store.chunk_copies(chunk)?.unwrap_or_default();
    let found = match store.chunk_get(chunk, None) {
        Err(error) if matches!(store.disk(), DiskState::Gone { .. }) => return Err(error),
        Err(error) => Err(error),
        Ok(Some(_)) => Ok(ReplicaCondition::Good),
        Ok(None) if store.chunk_is_set_aside(chunk)? => Ok(ReplicaCondition::Rotten),
        Ok(None) => Ok(ReplicaCondition::Deleted),
    };
    Ok((copies, found))
}

#[cfg(test)]
mod tests {
    use shoal_mocks::Store as Kept;

    use super::*;

    /// A copy that garbage collection had deleted was reported as damaged, and fetched
    /// again.
    #[test]
    fn a_copy_that_was_deleted_is_not_told_as_rotten() {
        let (store, chunk) = (Kept::default(), ChunkId::of(b"it"));
        store.chunk_put(chunk, b"it").unwrap();
        assert_eq!(look(&store, chunk), Ok((ReplicationFactor::DEFAULT, Ok(ReplicaCondition::Good))));
        store.chunk_delete(chunk).unwrap();
        assert_eq!(look(&store, chunk), Ok((ReplicationFactor::DEFAULT, Ok(ReplicaCondition::Deleted))));
    }
}
