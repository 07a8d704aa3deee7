//! Reads chunks from the disk here or from other holders, and replaces broken copies.

use bytes::Bytes;
use shoal_cluster::common::ServiceFuture;
use shoal_cluster::common::disks::DiskCall;
use shoal_cluster::common::fault_injection::InjectedBug;
use shoal_types::{ChunkId, Error, HashedChunk, ReplicationFactor, Result};

use crate::chunks::Chunks;
use crate::chunks::hedged_read::FetchedChunk;

/// Chunks of other peers that a client reads whole are cached up to this size.
const DOWNLOAD_CACHED_BYTES_MAX: usize = 1 << 20;

/// Verified bytes of a chunk.
pub struct ChunkRead {
    pub bytes: Bytes,
    /// Whether they are from the disk here.
    pub is_local: bool,
    /// What another peer has sent for them.
    pub moved_bytes: usize,
}

impl Chunks {
    /// The bytes of a chunk, or of a range (start, end) of it, verified; and whether
    /// they were read here. A copy that is missing or broken here, though this peer
    /// owns it, is replaced on the way.
    pub fn read(&self, chunk: ChunkId, range: Option<(u32, u32)>) -> ServiceFuture<'_, Result<(Bytes, bool)>> {
        let fetches_range = move || self.range_reads.fetch_range_only(chunk);
        Box::pin(async move {
            self.timed(self.read_with(chunk, range, range, &fetches_range)).await.map(|it| (it.bytes, it.is_local))
        })
    }

    /// The same for a task of a query, which fetches only the columns that it wants. The next task is likely to read
    /// the same chunk, so the store is asked for a range, which it serves from memory.
    pub async fn scan(&self, chunk: ChunkId, range: Option<(u32, u32)>) -> Result<ChunkRead> {
        self.timed(self.read_with(chunk, range, Some(range.unwrap_or((0, u32::MAX))), &|| true)).await
    }

    /// Counts how long a read takes, apart for chunks that were here.
    async fn timed(&self, read: impl Future<Output = Result<ChunkRead>>) -> Result<ChunkRead> {
        let begun = self.ports.clock.now();
        let read = read.await?;
        let durations = if read.is_local { &self.meters.local_reads } else { &self.meters.remote_reads };
        durations.add(self.ports.clock.now().saturating_sub(begun));
        Ok(read)
    }

    /// Reads a chunk; the store here is asked for the range `asked`.
    async fn read_with(
        &self,
        chunk: ChunkId,
        range: Option<(u32, u32)>,
        asked: Option<(u32, u32)>,
        fetches_range: &(dyn Fn() -> bool + Sync),
    ) -> Result<ChunkRead> {
        if let Some(bytes) = self.deferred.read(chunk, range) {
            return Ok(ChunkRead { bytes, is_local: true, moved_bytes: 0 });
        }
        let until = self.ports.clock.now() + self.config.timing.chunk;
        loop {
            let mut hang = None;
            let read = self.read_anywhere(chunk, range, asked, fetches_range, &mut hang).await;
            let (Err(_), Some(hang)) = (&read, hang) else { return read };
            // The only replica may be on the hanging disk here, so the chunk is not lost.
            if self.ports.clock.now() >= until {
                return Err(hang);
            }
            self.ports.clock.sleep(self.config.timing.call).await;
        }
    }

    /// Reads a chunk here, or else from another holder. Sets `hang` if the disk here hangs.
    async fn read_anywhere(
        &self,
        chunk: ChunkId,
        range: Option<(u32, u32)>,
        asked: Option<(u32, u32)>,
        fetches_range: &(dyn Fn() -> bool + Sync),
        hang: &mut Option<Error>,
    ) -> Result<ChunkRead> {
        let store = self.ports.store.clone();
        let here = self
            .on_disk(DiskCall::ChunkRead, move || Ok((store.chunk_copies(chunk)?, store.chunk_get(chunk, asked)?)))
            .await;
        let lost = match here {
            Ok((_, Some(bytes))) => return Ok(ChunkRead { bytes, is_local: true, moved_bytes: 0 }),
            Ok((lost, None)) => lost.filter(|copies| self.owns(chunk, *copies)),
            Err(error) if self.disks.hangs(DiskCall::ChunkRead) => {
                *hang = Some(error);
                None
            }
            Err(error) => {
                tracing::warn!(%error, chunk = %chunk.short(), "could not read a chunk here");
                None
            }
        };
        let cached = self.cache.lock().get(&chunk).cloned();
        let is_cached = cached.is_some();
        let whole = match (cached, range) {
            (Some(whole), _) => whole,
            // A missing copy is replaced by the whole chunk.
            (None, Some(range)) if lost.is_none() && fetches_range() => {
                match self.fetch_part(chunk, Some(range)).await? {
                    FetchedChunk::Range(bytes, moved_bytes) => {
                        return Ok(ChunkRead { bytes, is_local: false, moved_bytes });
                    }
                    FetchedChunk::Whole(whole) => whole,
                }
            }
            (None, _) => self.fetch(chunk).await?,
        };
        // A download would only push out what tasks and readers of ranges come back for.
        if asked.is_some() || whole.bytes().len() <= DOWNLOAD_CACHED_BYTES_MAX {
            self.cache.lock().insert(whole.id(), whole.clone(), whole.bytes().len() as u64);
        }
        if let (Some(copies), false) = (lost, self.has_injected(InjectedBug::RepairTrusts)) {
            self.heal_in_background(whole.clone(), copies);
        }
        let whole = whole.into_bytes();
        let moved_bytes = if is_cached { 0 } else { whole.len() };
        Ok(ChunkRead { bytes: cut(whole, range), is_local: false, moved_bytes })
    }

    /// Whether this peer owns a chunk with so many copies.
    fn owns(&self, chunk: ChunkId, copies: ReplicationFactor) -> bool {
        self.layout().is_some_and(|layout| layout.is_owner_of(self.me, chunk, copies))
    }

    /// Writes a verified chunk here again.
    fn heal_in_background(&self, whole: HashedChunk, copies: ReplicationFactor) {
        if self.disks.is_sick(self.me) {
            return;
        }
        let (store, chunk) = (self.ports.store.clone(), whole.id());
        self.ports.spawner.blocking(Box::new(move || match store.chunk_put_verified(&whole, copies) {
            Ok(()) => tracing::info!(chunk = %chunk.short(), "replaced a broken copy"),
            Err(error) => tracing::warn!(%error, chunk = %chunk.short(), "could not replace a broken copy"),
        }));
    }

    /// Replaces a bad copy here from another holder. If this peer does not own the
    /// chunk, it is enough that another one has it.
    pub(crate) async fn heal(&self, chunk: ChunkId, copies: ReplicationFactor) -> Result<()> {
        let whole = self.fetch(chunk).await?;
        if self.owns(chunk, copies) && !self.has_injected(InjectedBug::RepairTrusts) {
            let store = self.ports.store.clone();
            self.blocking(move || store.chunk_put_verified(&whole, copies)).await?;
            tracing::info!(chunk = %chunk.short(), "replaced a broken copy");
        }
        Ok(())
    }
}

/// The part of a chunk that lies in a range.
pub(super) fn cut(whole: Bytes, range: Option<(u32, u32)>) -> Bytes {
    let Some((start, end)) = range else { return whole };
    let end = (end as usize).min(whole.len());
    whole.slice((start as usize).min(end)..end)
}
