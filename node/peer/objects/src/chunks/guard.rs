//! Guards the chunks of this peer against deletion while they are in use.
//!
//! A copy is deleted when nothing references it (`gc`), or when its owners have
//! theirs and this peer is none of them (`repair::over_replicated`). Both go
//! through the marks here, and so does every request that counts on a copy.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use parking_lot::Mutex;
use shoal_cluster::common::background::catch_blocking_panic;
use shoal_cluster::common::disks::DiskCall;
use shoal_ports::Store;
use shoal_types::{ChunkId, Error, HashedChunk, ReplicationFactor, Result};
use tokio::sync::OwnedSemaphorePermit;

use crate::chunks::{Chunks, temporary};

/// Chunks that are being deleted, or considered for it, and those being written.
#[derive(Default)]
pub(crate) struct ChunkGuard(Mutex<GuardState>);

#[derive(Default)]
struct GuardState {
    /// Reported as absent, to see whether anybody still needs them.
    doubtful: BTreeSet<ChunkId>,
    /// These are being deleted.
    going: BTreeSet<ChunkId>,
    /// Chunks that are being written here, with the number of writers.
    coming: BTreeMap<ChunkId, usize>,
    /// Chunks without a reference; see `collect`.
    unreferenced: BTreeMap<ChunkId, UnreferencedChunk>,
    /// The chunks that were written or claimed during the [`UseWatch`], if there is one.
    used: Option<BTreeSet<ChunkId>>,
}

impl GuardState {
    fn note_use(&mut self, chunk: ChunkId) {
        self.unreferenced.remove(&chunk);
        if let Some(used) = &mut self.used {
            used.insert(chunk);
        }
    }
}

/// Notes the chunks that are written or claimed while it lives. There is one at a time.
pub(crate) struct UseWatch<'a>(&'a ChunkGuard);

impl UseWatch<'_> {
    /// Starts to delete those of `chunks` that nobody has used since the watch began, and returns them.
    pub(crate) fn start_deletion(&self, mut chunks: Vec<ChunkId>) -> Vec<ChunkId> {
        let state = &mut *self.0.0.lock();
        let is_unused = |chunk: &ChunkId| state.used.as_ref().is_some_and(|used| !used.contains(chunk));
        chunks.retain(|chunk| is_unused(chunk) && !state.coming.contains_key(chunk) && !state.going.contains(chunk));
        for chunk in &chunks {
            state.unreferenced.remove(chunk);
        }
        state.going.extend(&chunks);
        chunks
    }
}

impl Drop for UseWatch<'_> {
    fn drop(&mut self) {
        self.0.0.lock().used = None;
    }
}

#[derive(Debug, Clone, Copy)]
struct UnreferencedChunk {
    /// When that was first found.
    since: Duration,
    /// Confirmed after every lease from before had expired: no upload can be about to
    /// list it.
    is_certain: bool,
}

impl ChunkGuard {
    pub(crate) fn watch_uses(&self) -> UseWatch<'_> {
        self.0.lock().used = Some(BTreeSet::new());
        UseWatch(self)
    }

    /// Whether others can count on the copy here, if there is one.
    pub(crate) fn is_kept(&self, chunk: ChunkId) -> bool {
        let state = self.0.lock();
        !state.doubtful.contains(&chunk) && !state.going.contains(&chunk)
    }

    /// Marks a chunk that is being written. `false` while the old copy is being
    /// deleted: try again later.
    fn begin(&self, chunk: ChunkId) -> bool {
        let mut state = self.0.lock();
        let is_free = !state.going.contains(&chunk);
        if is_free {
            *state.coming.entry(chunk).or_default() += 1;
            state.note_use(chunk);
        }
        is_free
    }

    /// An upload is about to list a chunk. Returns whether the copy here, if any, will
    /// be kept for it.
    pub(crate) fn claim(&self, chunk: ChunkId) -> bool {
        let mut state = self.0.lock();
        state.note_use(chunk);
        !state.doubtful.contains(&chunk) && !state.going.contains(&chunk)
    }

    /// Whether a chunk is unreferenced for certain. One round is not enough: a chunk
    /// that was just put is listed a moment later.
    pub(crate) fn is_unreferenced(&self, chunk: ChunkId) -> bool {
        self.0.lock().unreferenced.get(&chunk).is_some_and(|mark| mark.is_certain)
    }

    /// Whether a chunk was found unreferenced, be it once.
    pub(crate) fn is_unlisted(&self, chunk: ChunkId) -> bool {
        self.0.lock().unreferenced.contains_key(&chunk)
    }

    /// These chunks are referenced.
    pub(crate) fn referenced(&self, chunks: &[ChunkId]) {
        let mut state = self.0.lock();
        for chunk in chunks {
            state.unreferenced.remove(chunk);
        }
    }

    /// Notes that a round between `began` and `now` found no reference to these chunks.
    /// Returns those that were already unreferenced a `grace` before it began, and were
    /// neither written nor claimed since: they are being deleted.
    pub(crate) fn collect(
        &self,
        mut chunks: Vec<ChunkId>,
        began: Duration,
        now: Duration,
        grace: Duration,
    ) -> Vec<ChunkId> {
        let state = &mut *self.0.lock();
        chunks.retain(|chunk| {
            let mark = state.unreferenced.entry(*chunk).or_insert(UnreferencedChunk { since: now, is_certain: false });
            // Leases from before are over after half a grace period, and the answers of
            // a round are at most a quarter of one old.
            mark.is_certain |= mark.since + grace * 3 / 4 <= began;
            mark.since + grace <= began
                && !state.coming.contains_key(chunk)
                && !state.going.contains(chunk)
                && state.unreferenced.remove(chunk).is_some()
        });
        state.going.extend(&chunks);
        chunks
    }

    /// A write has ended, successful or not. The chunk is wanted again.
    fn end(&self, chunk: ChunkId) {
        let mut state = self.0.lock();
        state.doubtful.remove(&chunk);
        if let Some(count) = state.coming.get_mut(&chunk) {
            *count -= 1;
            if *count == 0 {
                state.coming.remove(&chunk);
            }
        }
    }

    pub(crate) fn mark_for_deletion(&self, chunks: impl IntoIterator<Item = ChunkId>) {
        self.0.lock().doubtful.extend(chunks);
    }

    pub(crate) fn unmark_all(&self) {
        self.0.lock().doubtful.clear();
    }

    /// Starts to delete those of `chunks` that nobody has asked for since they were
    /// marked, and returns them.
    pub(crate) fn start_deletion(&self, mut chunks: Vec<ChunkId>) -> Vec<ChunkId> {
        let state = &mut *self.0.lock();
        chunks.retain(|chunk| {
            state.doubtful.remove(chunk) && !state.coming.contains_key(chunk) && !state.going.contains(chunk)
        });
        for chunk in &chunks {
            state.unreferenced.remove(chunk);
        }
        state.going.extend(&chunks);
        chunks
    }

    /// The deletion of these chunks is done or cancelled.
    pub(crate) fn finish_deletion(&self, chunks: &[ChunkId]) {
        let mut state = self.0.lock();
        for chunk in chunks {
            state.going.remove(chunk);
        }
    }
}

impl Chunks {
    /// Writes a copy, synced on `Ok`. It is not deleted meanwhile.
    ///
    /// # Errors
    /// [`Error::BadFrame`] for bytes that are not that chunk.
    pub(crate) async fn keep(
        self: &Arc<Self>,
        chunk: ChunkId,
        bytes: Bytes,
        copies: ReplicationFactor,
        slot: Option<OwnedSemaphorePermit>,
    ) -> Result<()> {
        self.note_if_temporary(chunk, &bytes);
        self.while_guarded(chunk, DiskCall::ChunkWrite, move |store| {
            // Held until it is written, even if the caller has gone.
            let _slot = slot;
            let hashed = HashedChunk::of(bytes);
            if hashed.id() != chunk {
                return Err(Error::BadFrame { what: format!("bytes that are not chunk {}", chunk.short()) });
            }
            store.chunk_put_verified(&hashed, copies)
        })
        .await
    }

    /// As [`Chunks::keep`], for a chunk that was hashed here. `turn` is released once
    /// it is written.
    pub(crate) async fn keep_hashed(
        self: &Arc<Self>,
        chunk: HashedChunk,
        copies: ReplicationFactor,
        turn: OwnedSemaphorePermit,
    ) -> Result<()> {
        let id = chunk.id();
        self.note_if_temporary(id, chunk.bytes());
        let keep = move |store: &dyn Store| {
            let _turn = turn;
            store.chunk_put_verified(&chunk, copies)
        };
        self.while_guarded(id, DiskCall::ChunkWrite, keep).await
    }

    fn note_if_temporary(&self, chunk: ChunkId, bytes: &[u8]) {
        if temporary::is_temporary(bytes) {
            let now = self.ports.clock.now();
            self.temporary.add(chunk, now, now);
        }
    }

    /// Whether a put can use the copy that is here instead of sending one. Reads and
    /// verifies it.
    ///
    /// A put asks before any manifest lists the chunk. So the question counts as a
    /// write for garbage collection.
    pub(crate) async fn reuse_local(self: &Arc<Self>, chunk: ChunkId, copies: ReplicationFactor) -> Result<bool> {
        self.require_no_hang(DiskCall::ChunkRead)?;
        self.while_guarded(chunk, DiskCall::ChunkRead, move |store| {
            Ok(store.chunk_get(chunk, None)?.is_some() && store.chunk_raise_replication(chunk, copies)?)
        })
        .await
    }

    /// Runs `work` on a chunk that is needed here: it is not deleted meanwhile, nor
    /// marked for deletion afterwards.
    async fn while_guarded<T: Send + 'static>(
        self: &Arc<Self>,
        chunk: ChunkId,
        call: DiskCall,
        work: impl FnOnce(&dyn Store) -> Result<T> + Send + 'static,
    ) -> Result<T> {
        while !self.guard.begin(chunk) {
            self.ports.clock.sleep(self.config.timing.tick).await;
        }
        let (store, ending) = (self.ports.store.clone(), self.clone());
        let pending = self.disks.begin(call);
        self.blocking(move || {
            let done = catch_blocking_panic(|| work(&*store)).flatten();
            drop(pending);
            ending.guard.end(chunk);
            done
        })
        .await
    }

    /// Deletes copies after [`ChunkGuard::collect`] or [`ChunkGuard::start_deletion`].
    pub(crate) async fn delete(self: &Arc<Self>, going: Vec<ChunkId>) -> Result<()> {
        let (store, ending) = (self.ports.store.clone(), self.clone());
        let delete = move || {
            let deleted = going.iter().try_for_each(|chunk| catch_blocking_panic(|| store.chunk_delete(*chunk))?);
            ending.guard.finish_deletion(&going);
            deleted
        };
        self.blocking(delete).await
    }
}

/// Chunks here in the order of their ids, with the number of copies that each is to
/// have.
pub(crate) fn with_copies(
    store: &dyn Store,
    after: Option<ChunkId>,
    limit: usize,
) -> Result<Vec<(ChunkId, ReplicationFactor)>> {
    let page = store.chunk_list(after, limit)?;
    page.into_iter().map(|chunk| Ok((chunk, store.chunk_copies(chunk)?.unwrap_or_default()))).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn chunk(n: u8) -> ChunkId {
        ChunkId::of(&[n])
    }

    /// Repair skipped chunks that were put and not listed yet, and a peer that left
    /// took them along.
    #[test]
    fn what_nothing_was_found_to_refer_to_once_is_brought_to_its_owners_all_the_same() {
        let (surplus, second) = (ChunkGuard::default(), Duration::from_secs(1));
        let round = |at: u32| surplus.collect(vec![chunk(1)], at * second, at * second, 20 * second);
        assert!(round(5).is_empty() && !surplus.is_unreferenced(chunk(1)));
        assert!(round(10).is_empty() && !surplus.is_unreferenced(chunk(1)));
        assert!(round(15).is_empty() && !surplus.is_unreferenced(chunk(1)));
        // No lease from before was in force any more when the oldest answer was given.
        assert!(round(20).is_empty() && surplus.is_unreferenced(chunk(1)));
        assert!(surplus.claim(chunk(1)) && !surplus.is_unreferenced(chunk(1)));
        assert!(round(25).is_empty() && round(44).is_empty());
        assert_eq!(round(45), [chunk(1)]);
    }

    #[test]
    fn a_copy_that_is_written_or_claimed_during_a_watch_stays() {
        let guard = ChunkGuard::default();
        assert!(guard.begin(chunk(1)) && guard.claim(chunk(4)));
        let watch = guard.watch_uses();
        assert!(guard.claim(chunk(2)) && guard.begin(chunk(3)));
        guard.end(chunk(3));
        assert_eq!(watch.start_deletion((1..=4).map(chunk).collect()), [chunk(4)]);
        assert!(!guard.claim(chunk(4)) && watch.start_deletion(vec![chunk(4)]).is_empty(), "it is being deleted");
    }

    #[test]
    fn a_copy_goes_that_nobody_has_wanted_since_it_was_doubted() {
        let surplus = ChunkGuard::default();
        assert!(surplus.is_kept(chunk(1)));
        surplus.mark_for_deletion([chunk(1), chunk(2)]);
        assert!(!surplus.is_kept(chunk(1)));
        assert_eq!(surplus.start_deletion(vec![chunk(1), chunk(3)]), [chunk(1)], "3 was not doubted");
        assert!(!surplus.is_kept(chunk(1)));
        assert!(!surplus.begin(chunk(1)), "it is being deleted");
        surplus.finish_deletion(&[chunk(1)]);
        assert!(surplus.is_kept(chunk(1)) && surplus.begin(chunk(1)));
        surplus.unmark_all();
        assert!(surplus.is_kept(chunk(2)));
    }

    #[test]
    fn a_copy_that_is_brought_again_stays_whenever_that_begins_and_ends() {
        let surplus = ChunkGuard::default();
        // All of it between the doubt and the end.
        surplus.mark_for_deletion([chunk(1)]);
        assert!(surplus.begin(chunk(1)));
        surplus.end(chunk(1));
        assert!(surplus.is_kept(chunk(1)));
        assert!(surplus.start_deletion(vec![chunk(1)]).is_empty());
        // Begun before it is doubted, ended after.
        assert!(surplus.begin(chunk(1)));
        surplus.mark_for_deletion([chunk(1)]);
        surplus.end(chunk(1));
        assert!(surplus.start_deletion(vec![chunk(1)]).is_empty());
        // Not ended yet.
        assert!(surplus.begin(chunk(1)) && surplus.begin(chunk(1)));
        surplus.end(chunk(1));
        surplus.mark_for_deletion([chunk(1)]);
        assert!(surplus.start_deletion(vec![chunk(1)]).is_empty());
        surplus.end(chunk(1));
        surplus.mark_for_deletion([chunk(1)]);
        assert_eq!(surplus.start_deletion(vec![chunk(1)]), [chunk(1)]);
    }
}
