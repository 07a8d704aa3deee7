use std::sync::Arc;
use std::sync::atomic::Ordering::Relaxed;

use bytes::Bytes;
use shoal_ports::{Disk, RegisterPut, Store, StoreUsage};
use shoal_types::{
    Ballot, ChunkId, DiskState, Error, HashedChunk, RegisterEntry, RegisterKey, RegisterPlace, RegisterSpan,
    ReplicationFactor, Result, SliceProof,
};

use crate::StoreConfig;
use crate::chunks::Chunks;
use crate::health::Health;
use crate::registers::{Registers, check_torn_end};

/// A peer's data on a [`Disk`].
///
/// Chunks are files, so that a scrub, a backup or a person can read them;
/// registers and notes are in a log, where many cost one sync, and behind it
/// in one redb database. Every call may block on the disk, and may be made from any thread.
pub struct LocalStore {
    disk: Arc<dyn Disk>,
    chunks: Chunks,
    registers: Registers,
    health: Arc<Health>,
    repair_other_files: Option<Box<FileRepair>>,
}

/// Restores files that are not the store's from copies in its notes. Returns whether any was damaged.
type FileRepair = dyn Fn(&dyn Store) -> Result<bool> + Send + Sync;

impl LocalStore {
    /// Opens the store on `disk`, making it when there is none.
    ///
    /// Lists every chunk, opens those that are new since the last clean stop,
    /// verifies the database of the registers unless its checksums were saved, and
    /// replays their logs.
    /// `Invalid` when the registers are of another format version or damaged:
    /// nothing is changed then.
    pub fn open(disk: Arc<dyn Disk>, config: StoreConfig) -> Result<Self> {
        let unknown = Health::new(config.peer, disk.clone(), 0);
        let free_bytes = disk.free_bytes().map_err(|error| unknown.error("cannot tell its free space", &error))?;
        let reserve_bytes = config.reserve(free_bytes);
        let health = Health::new(config.peer, disk.clone(), reserve_bytes);
        let health = Arc::new(if config.has_ballast { health.with_ballast() } else { health });
        // Before anything else is touched: a store of another version stays as it is.
        let registers = Registers::open(disk.clone(), health.clone(), &config)?;
        let chunks = Chunks::open(disk.clone(), health.clone(), config.cache_bytes)?;
        health.restore_ballast();
        Ok(Self { disk, chunks, registers, health, repair_other_files: None })
    }

    /// Has each scrub end with `repair`, which checks the other files of the data directory.
    #[must_use]
    pub fn with_file_repair(self, repair: impl Fn(&dyn Store) -> Result<bool> + Send + Sync + 'static) -> Self {
        Self { repair_other_files: Some(Box::new(repair)), ..self }
    }

    /// Call this after [`LocalStore::open`]. If the very last record of the log was lost, it asks whether other
    /// members rely on this peer's votes.
    ///
    /// # Errors
    /// `Invalid` if they do. Otherwise the loss counts as a torn write.
    pub fn check_torn_end(&self, has_other_voters: impl FnOnce() -> Result<bool>) -> Result<()> {
        check_torn_end(&*self.disk, &self.health, has_other_voters)
    }
}

#[warn(clippy::missing_trait_methods)]
impl Store for LocalStore {
    fn chunk_put(&self, id: ChunkId, bytes: &[u8]) -> Result<()> {
        self.chunks.put(id, bytes)
    }

    fn chunk_put_verified(&self, chunk: &HashedChunk, copies: ReplicationFactor) -> Result<()> {
        self.chunks.keep(chunk.id(), chunk.bytes(), copies)
    }

    fn chunk_raise_replication(&self, id: ChunkId, copies: ReplicationFactor) -> Result<bool> {
        self.chunks.want(id, copies)
    }

    fn chunk_copies(&self, id: ChunkId) -> Result<Option<ReplicationFactor>> {
        Ok(self.chunks.copies(id))
    }

    fn chunk_copies_usual(&self, copies: u32) {
        self.chunks.usual.store(copies, Relaxed);
    }

    fn chunk_len(&self, id: ChunkId) -> Result<Option<u32>> {
        Ok(self.chunks.len(id))
    }

    fn chunk_get(&self, id: ChunkId, range: Option<(u32, u32)>) -> Result<Option<Bytes>> {
        self.chunks.get(id, range)
    }

    fn chunk_slice(&self, id: ChunkId, range: (u32, u32)) -> Result<Option<(SliceProof, Bytes)>> {
        self.chunks.slice(id, range)
    }

    fn chunk_delete(&self, id: ChunkId) -> Result<()> {
        self.chunks.delete(id)
    }

    fn chunk_list(&self, after: Option<ChunkId>, limit: usize) -> Result<Vec<ChunkId>> {
        Ok(self.chunks.list(after, limit))
    }

    fn chunk_list_set_aside(&self) -> Result<Vec<ChunkId>> {
        self.chunks.list_set_aside()
    }

    fn chunk_delete_set_aside(&self, id: ChunkId) -> Result<()> {
        self.chunks.delete_set_aside(id)
    }

    fn register_get(&self, key: &RegisterKey) -> Result<Option<RegisterEntry>> {
        self.registers.get(key)
    }

    fn register_get_recent(&self, key: &RegisterKey) -> Option<RegisterEntry> {
        self.registers.get_recent(key)
    }

    fn register_put(&self, puts: &[RegisterPut]) -> Result<()> {
        self.registers.put(puts)
    }

    fn register_forget(&self, keys: &[RegisterKey], horizon: Ballot) -> Result<()> {
        self.registers.forget(keys, horizon)
    }

    fn register_horizon(&self) -> Result<Ballot> {
        Ok(self.registers.horizon())
    }

    fn register_clear(&self) -> Result<()> {
        self.registers.clear()
    }

    fn register_needs_checkpoint(&self) -> bool {
        self.registers.needs_checkpoint()
    }

    fn register_checkpoint(&self) -> Result<()> {
        self.registers.checkpoint()
    }

    fn register_compact(&self) -> Result<()> {
        self.registers.compact()
    }

    fn register_seal(&self) -> Result<()> {
        self.registers.seal()
    }

    fn register_erase(&self) -> Result<()> {
        self.registers.erase()
    }

    fn register_scrub(&self) -> Result<bool> {
        Ok(self.registers.scrub()? | self.repair_other_files.as_ref().map_or(Ok(false), |repair| repair(self))?)
    }

    fn register_scan(
        &self,
        span: &RegisterSpan,
        after: Option<&RegisterPlace>,
        limit: usize,
    ) -> Result<Vec<RegisterEntry>> {
        self.registers.scan(span, after, limit)
    }

    fn note_get(&self, name: &str) -> Result<Option<Bytes>> {
        self.registers.note_get(name)
    }

    fn note_put(&self, name: &str, value: &[u8]) -> Result<()> {
        self.registers.note_put(name, value)
    }

    fn usage(&self) -> Result<StoreUsage> {
        let ((chunks, chunk_bytes), bad_copies) = (self.chunks.usage(), self.chunks.bad_copies());
        let free_bytes = self.health.free_bytes()?;
        Ok(StoreUsage { chunks, chunk_bytes, free_bytes, bad_copies })
    }

    fn chunk_is_set_aside(&self, id: ChunkId) -> Result<bool> {
        Ok(self.chunks.is_set_aside(id))
    }

    fn chunk_room(&self, bytes: u64) -> Result<()> {
        self.health.room_for_chunk(bytes).map(drop)
    }

    /// After a write has failed, each call probes the disk until it works again.
    fn disk(&self) -> DiskState {
        let state = self.health.state();
        if matches!(state, DiskState::Failed { .. } | DiskState::Gone { .. }) {
            return state;
        }
        match self.registers.probe().and_then(|()| self.chunks.probe()) {
            Err(Error::DiskFailed { why, .. }) => DiskState::Failed { why },
            Ok(()) | Err(_) => state,
        }
    }

    fn is_filling(&self) -> bool {
        self.health.is_filling(self.chunks.usage().1)
    }

    fn prepare_next_start(&self) {
        if let Err(error) = self.chunks.save_lengths() {
            tracing::info!(%error, "the lengths of the chunks were not saved, so the next start opens each new chunk");
        }
    }
}
