//! Chunks that are readable here, and whose write is put off. See `docs/design/handles.md`.

use std::collections::BTreeMap;
use std::sync::Arc;

use bytes::Bytes;
use parking_lot::Mutex;
use shoal_cluster::common::durability::Durability;
use shoal_types::{ChunkId, HashedChunk, Result};
use tokio::sync::OwnedSemaphorePermit;

use crate::chunks::Chunks;

/// Each chunk has its share of the memory for copies that nobody waits for.
#[derive(Default)]
pub(crate) struct DeferredChunks(Mutex<BTreeMap<ChunkId, (HashedChunk, OwnedSemaphorePermit)>>);

impl DeferredChunks {
    pub(crate) fn get(&self, chunk: ChunkId) -> Option<HashedChunk> {
        self.0.lock().get(&chunk).map(|(hashed, _)| hashed.clone())
    }

    pub(super) fn read(&self, chunk: ChunkId, range: Option<(u32, u32)>) -> Option<Bytes> {
        self.get(chunk).map(|hashed| super::read::cut(hashed.into_bytes(), range))
    }

    /// Drops a chunk unwritten, unless it is needed. No equal chunk can be deferred in between.
    pub(crate) fn drop_unless(&self, chunk: ChunkId, is_needed: impl FnOnce() -> bool) {
        let mut chunks = self.0.lock();
        if !is_needed() {
            chunks.remove(&chunk);
        }
    }
}

impl Chunks {
    /// Keeps a chunk in memory until [`Chunks::write_deferred`]. Returns whether there was room.
    pub(crate) fn defer(&self, hashed: &HashedChunk) -> bool {
        let room = self.async_replication_budget.clone().try_acquire_many_owned(hashed.bytes().len() as u32);
        room.map(|room| self.deferred.0.lock().insert(hashed.id(), (hashed.clone(), room))).is_ok()
    }

    /// Writes those of the chunks that are deferred, and returns when they are synced.
    pub async fn write_deferred(self: &Arc<Self>, chunks: &[ChunkId]) -> Result<()> {
        for chunk in chunks {
            if let Some(hashed) = self.deferred.get(*chunk) {
                Box::pin(self.put_hashed(hashed, Durability::default())).await?;
                self.deferred.0.lock().remove(chunk);
            }
        }
        Ok(())
    }
}
