use bytes::Bytes;
use shoal_types::{
    Ballot, BucketName, ChunkId, DiskState, HashedChunk, RegisterEntry, RegisterKey, RegisterPlace, RegisterSpan,
    ReplicationFactor, Result, SliceProof,
};

/// The data on a peer's disk: chunks by hash, and the acceptor state of its registers.
///
/// Every call may block on the disk: run it through
/// [`Spawner::blocking`](crate::Spawner::blocking). A call that returned `Ok` has synced.
pub trait Store: Send + Sync {
    /// Stores a chunk, synced. Bytes that do not hash to `id` are refused with `BadFrame`. If
    /// the chunk exists, a damaged copy is replaced.
    fn chunk_put(&self, id: ChunkId, bytes: &[u8]) -> Result<()>;

    /// Like [`Store::chunk_put`], for bytes that this process has hashed, so that a store need
    /// not verify them. Raises the replication factor of the chunk to `copies` if it is lower.
    ///
    /// By default the factor is not stored, here and in the next two. That is enough for a peer
    /// that is alone.
    fn chunk_put_verified(&self, chunk: &HashedChunk, _copies: ReplicationFactor) -> Result<()> {
        self.chunk_put(chunk.id(), chunk.bytes())
    }

    /// Raises the replication factor of a chunk to `copies` if it is lower, durably. Returns
    /// whether the chunk is here.
    fn chunk_raise_replication(&self, id: ChunkId, _copies: ReplicationFactor) -> Result<bool> {
        Ok(self.chunk_len(id)?.is_some())
    }

    /// The replication factor of a chunk, if it is here.
    fn chunk_copies(&self, id: ChunkId) -> Result<Option<ReplicationFactor>> {
        Ok(self.chunk_len(id)?.map(|_| ReplicationFactor::DEFAULT))
    }

    /// Sets the default replication factor of the mesh, with which others are compared from now
    /// on.
    fn chunk_copies_usual(&self, _copies: u32) {}

    /// Checks that there is room for a chunk of this length, and that the disk works. Call it
    /// before the bytes are received.
    fn chunk_room(&self, _bytes: u64) -> Result<()> {
        Ok(())
    }

    /// The length of a chunk, if it is here.
    fn chunk_len(&self, id: ChunkId) -> Result<Option<u32>>;

    /// The bytes of `range` (start, end), or all when `None`, verified against `id`. A corrupt
    /// copy is quarantined and counts as missing: `Ok(None)`. The range is cut to the chunk's
    /// length. Damage outside of it may go unnoticed.
    fn chunk_get(&self, id: ChunkId, range: Option<(u32, u32)>) -> Result<Option<Bytes>>;

    /// The slice that contains a range, with the hashes that prove it to another peer.
    fn chunk_slice(&self, id: ChunkId, range: (u32, u32)) -> Result<Option<(SliceProof, Bytes)>> {
        Ok(self.chunk_get(id, Some((0, u32::MAX)))?.map(|whole| {
            let proof = SliceProof::of(&whole, range);
            let slice = whole.slice(proof.start as usize..proof.end as usize);
            (proof, slice)
        }))
    }

    /// Whether a copy of a chunk was quarantined here and not replaced since. Any other missing
    /// chunk was deleted or never here.
    fn chunk_is_set_aside(&self, id: ChunkId) -> Result<bool> {
        Ok(self.chunk_len(id)?.is_none())
    }

    fn chunk_delete(&self, id: ChunkId) -> Result<()>;

    /// Chunks in the order of their ids, after `after`, at most `limit`.
    fn chunk_list(&self, after: Option<ChunkId>, limit: usize) -> Result<Vec<ChunkId>>;

    /// The chunks of which a damaged copy was set aside, and may still be on the disk.
    fn chunk_list_set_aside(&self) -> Result<Vec<ChunkId>> {
        Ok(Vec::new())
    }

    /// Deletes the copies of a chunk that were set aside. A good copy stays.
    fn chunk_delete_set_aside(&self, _id: ChunkId) -> Result<()> {
        Ok(())
    }

    /// The acceptor's state of a register.
    fn register_get(&self, key: &RegisterKey) -> Result<Option<RegisterEntry>>;

    /// The same, if the store has it in memory. It never blocks, and `None` says nothing about the register.
    fn register_get_recent(&self, _: &RegisterKey) -> Option<RegisterEntry> {
        None
    }

    /// Replaces the state of these registers, all or none, in one sync.
    fn register_put(&self, puts: &[RegisterPut]) -> Result<()>;

    /// Deletes these registers and raises the horizon to `horizon` if it is lower: all or
    /// nothing, in one sync. The horizon is a low watermark: a register that is not here counts
    /// as having promised it. Registers that are not here are ignored.
    fn register_forget(&self, keys: &[RegisterKey], horizon: Ballot) -> Result<()>;

    /// The ballot that a register counts as having promised if it is not here. Usually needs no
    /// disk access.
    fn register_horizon(&self) -> Result<Ballot>;

    /// Deletes the horizon and all registers except those of layouts: their ballots belong to a
    /// mesh that this peer has left. Not atomic: repeat it after an error.
    fn register_clear(&self) -> Result<()>;

    /// Whether [`Store::register_checkpoint`] has something to do. Needs no disk access.
    fn register_needs_checkpoint(&self) -> bool {
        false
    }

    /// Moves committed registers from the log to their final place. Call it now and then while
    /// there are writes. If no caller does, the writes do it themselves.
    fn register_checkpoint(&self) -> Result<()> {
        Ok(())
    }

    /// Gives the space of deleted and shortened registers back to the disk. Other calls for
    /// registers may wait meanwhile, so it is for a disk that is full.
    fn register_compact(&self) -> Result<()> {
        Ok(())
    }

    /// Moves all registers out of the log, so that no damage to it can lose one. Call it when the peer has stopped.
    fn register_seal(&self) -> Result<()> {
        Ok(())
    }

    /// Removes the replaced and deleted values of registers from all files. It copies the others, which takes time
    /// and room in proportion to them. Other calls continue.
    fn register_erase(&self) -> Result<()> {
        Ok(())
    }

    /// Reads and verifies all files of the registers. Returns whether it has repaired damage.
    ///
    /// # Errors
    /// If damage remains.
    fn register_scrub(&self) -> Result<bool> {
        Ok(false)
    }

    /// Registers of a span that have accepted a value, in the order of their keys, after
    /// `after`, at most `limit`. The promise in an entry may be outdated.
    fn register_scan(
        &self,
        span: &RegisterSpan,
        after: Option<&RegisterPlace>,
        limit: usize,
    ) -> Result<Vec<RegisterEntry>>;

    /// A small named value of the peer itself (its layout, addresses).
    fn note_get(&self, name: &str) -> Result<Option<Bytes>>;

    fn note_put(&self, name: &str, value: &[u8]) -> Result<()>;

    fn usage(&self) -> Result<StoreUsage>;

    /// Whether the disk takes new data. Reads its free space.
    fn disk(&self) -> DiskState;

    /// Saves whatever makes the next start faster. The peer calls this when it stops, and may still use the store.
    fn prepare_next_start(&self) {}

    /// Whether the disk is full or nearly so. The peer then collects garbage at once.
    fn is_filling(&self) -> bool {
        matches!(self.disk(), DiskState::Full { .. } | DiskState::FullForNames { .. })
    }
}

/// The new state of a register.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct RegisterPut {
    pub entry: RegisterEntry,
    /// Whether it has accepted a value since its durable state. If it has only promised, the
    /// value need not be written again.
    pub accepts: bool,
}

/// The order in which a filling disk refuses registers: the lowest first.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
#[non_exhaustive]
pub enum WritePriority {
    /// The first promise for a name. A put that is refused here leaves a value at no acceptor.
    NewName,
    /// A value that is no tombstone.
    Change,
    /// What removals need, and the settings, keys and layouts of the mesh.
    Removal,
}

impl WritePriority {
    pub const ALL: [Self; 3] = [Self::NewName, Self::Change, Self::Removal];
}

impl RegisterPut {
    /// How far this write may reach into the reserve of a full disk.
    pub fn priority(&self) -> WritePriority {
        /// The folders of the mesh's own bucket that grow with what clients send.
        const CLIENT_DATA: [&str; 4] = ["jobs/", "answers/", "uploads/", "parts/"];
        let RegisterEntry { key, accepted, value, .. } = &self.entry;
        let is_tombstone = |value: &Bytes| shoal_stored::name::is_tombstone(value);
        let (RegisterKey::Object(name) | RegisterKey::Version(name, _)) = key else { return WritePriority::Removal };
        let is_system = name.bucket() == BucketName::SYSTEM;
        if is_system && !CLIENT_DATA.iter().any(|folder| name.key().starts_with(folder)) {
            return WritePriority::Removal;
        }
        match self.accepts {
            true if value.as_ref().is_none_or(is_tombstone) => WritePriority::Removal,
            true => WritePriority::Change,
            // A removal for good leaves a tombstone for a version that was never archived.
            false if *accepted != Ballot::ZERO || matches!(key, RegisterKey::Version(..)) => WritePriority::Removal,
            // The statements that empty tables need the record of their job.
            false if is_system && name.key().starts_with(CLIENT_DATA[0]) => WritePriority::Change,
            false => WritePriority::NewName,
        }
    }
}

impl From<RegisterEntry> for RegisterPut {
    fn from(entry: RegisterEntry) -> Self {
        Self { entry, accepts: true }
    }
}

/// The usage of the disk.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub struct StoreUsage {
    pub chunks: u64,
    pub chunk_bytes: u64,
    pub free_bytes: u64,
    /// Corrupt copies found since the store was opened.
    pub bad_copies: u64,
}
