use bytes::Bytes;
use parking_lot::Mutex;
use shoal_cache::ByteLru;
use shoal_types::ChunkId;

/// Verified chunks that were read recently, or their leaves.
pub(super) struct Cache(Mutex<ByteLru<ChunkId, Bytes>>);

impl Cache {
    pub(super) fn new(bytes_max: u64) -> Self {
        Self(Mutex::new(ByteLru::new(bytes_max)))
    }

    pub(super) fn get(&self, id: ChunkId) -> Option<Bytes> {
        self.0.lock().get(&id).cloned()
    }

    pub(super) fn insert(&self, id: ChunkId, bytes: Bytes) {
        let size = bytes.len() as u64;
        self.0.lock().insert(id, bytes, size);
    }

    pub(super) fn remove(&self, id: ChunkId) {
        self.0.lock().remove(&id);
    }
}
