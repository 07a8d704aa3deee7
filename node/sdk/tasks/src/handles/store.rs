//! A peer's access to the bytes behind handles.

use std::cell::RefCell;
use std::sync::{Arc, OnceLock, Weak};

use bytes::Bytes;
use futures::future::BoxFuture;
use futures::{StreamExt, TryStreamExt, stream};
use parking_lot::Mutex;
use shoal_ports::{Clock, Spawner};
use shoal_types::{ChunkId, ChunkRef, Error, PeerId, Result};

use super::blob::Blob;
use super::decoded_cache::DecodedCache;
use super::{ChunkAccess, Lease};
use crate::worker::PeerClient;
use crate::{TaskComputeConfig, TaskThreads};

/// Up to so many bytes travel within their handle, and are not stored.
const INLINE_BYTES_MAX: usize = 4 << 10;

/// The content of one chunk of a large value.
const CHUNK_BYTES: usize = 8 << 20;

/// Chunks of one value that are written or read at the same time.
const CHUNKS_AT_ONCE: usize = 3;

thread_local! {
    /// The store of the peer for which this thread works.
    static CURRENT: RefCell<Weak<HandleStore>> = const { RefCell::new(Weak::new()) };
}

/// Writes, reads and caches the data of handles on one peer.
pub struct HandleStore {
    pub(super) peer: PeerId,
    pub(super) threads: Arc<dyn TaskThreads>,
    pub(super) spawner: Arc<dyn Spawner>,
    pub(super) clock: Arc<dyn Clock>,
    pub(super) cache: Mutex<DecodedCache>,
    /// Set as soon as the peer has started.
    chunks: OnceLock<ChunkAccess>,
}

/// Threads on which handles find their peer's store.
struct ThreadsWithStore(Arc<HandleStore>);

impl TaskThreads for ThreadsWithStore {
    fn start(&self, work: Box<dyn FnOnce() + Send>) -> BoxFuture<'static, Result<()>> {
        let store = self.0.clone();
        self.0.threads.start(Box::new(move || store.enter(work)))
    }

    fn block_on(&self, work: BoxFuture<'static, ()>) {
        self.0.threads.block_on(work);
    }

    fn enter_runtime(&self, poll: &mut dyn FnMut()) {
        self.0.threads.enter_runtime(poll);
    }
}

impl HandleStore {
    /// Creates the store, and makes it known to the threads of the configuration.
    pub(crate) fn install(config: &mut TaskComputeConfig) -> Arc<Self> {
        let store = Arc::new(Self {
            peer: config.peer,
            threads: config.threads.clone(),
            spawner: config.spawner.clone(),
            clock: config.clock.clone(),
            cache: Mutex::new(DecodedCache::beside_outputs(config.memory_bytes)),
            chunks: OnceLock::new(),
        });
        config.threads = Arc::new(ThreadsWithStore(store.clone()));
        store
    }

    pub(crate) fn attach(&self, chunks: ChunkAccess) {
        self.chunks.get_or_init(|| chunks);
    }

    /// The connection to the peer, if this process is a worker.
    pub(crate) fn peer_client(&self) -> Option<&PeerClient> {
        match self.chunks.get()? {
            ChunkAccess::Peer(_) => None,
            ChunkAccess::Worker(peer) => Some(peer),
        }
    }

    /// Stores bytes for as long as the lease lives.
    pub(crate) async fn write(&self, bytes: Bytes) -> Result<(Blob, Lease)> {
        let mut lease = Lease::default();
        if bytes.len() <= INLINE_BYTES_MAX {
            return Ok((Blob::Inline(bytes), lease));
        }
        let store = self.chunks()?;
        let puts: Vec<_> = bytes.chunks(CHUNK_BYTES).map(|piece| store.put(bytes.slice_ref(piece))).collect();
        let mut puts = stream::iter(puts).buffered(CHUNKS_AT_ONCE);
        let mut chunks = Vec::new();
        while let Some(held) = puts.try_next().await? {
            chunks.extend_from_slice(&held.chunks);
            lease.add(held);
        }
        Ok((Blob::Temporary(chunks), lease))
    }

    pub(crate) async fn read(&self, blob: &Blob) -> Result<Bytes> {
        match (blob, blob.chunks()) {
            (Blob::Inline(bytes), _) => Ok(bytes.clone()),
            (_, [chunk]) => self.read_chunk(blob, chunk.id).await,
            (_, chunks) => {
                let reads: Vec<_> = chunks.iter().map(|chunk| self.read_chunk(blob, chunk.id)).collect();
                let mut reads = stream::iter(reads).buffered(CHUNKS_AT_ONCE);
                let mut bytes = Vec::with_capacity(blob.bytes() as usize);
                while let Some(piece) = reads.try_next().await? {
                    bytes.extend_from_slice(&piece);
                }
                Ok(bytes.into())
            }
        }
    }

    /// Leases temporary chunks that another peer has written, and checks that they still exist.
    pub(super) async fn lease(&self, chunks: Vec<ChunkRef>) -> Result<Lease> {
        let store = self.chunks()?;
        let held = store.hold(chunks)?;
        store.confirm(&held).await?;
        let mut lease = Lease::default();
        lease.add(held);
        Ok(lease)
    }

    /// Reports a chunk that no member has as an expired handle. While a member is absent, the error stays retryable.
    pub(super) async fn explain_loss<T>(&self, outcome: Result<T>) -> Result<T> {
        let Err(Error::ChunkLost { chunk }) = outcome else { return outcome };
        if !self.chunks()?.is_deleted(chunk).await? {
            return outcome;
        }
        Err(Error::not_found(
            "the handle of a broadcast value or cached dataset has expired: its data is no longer in the mesh",
            "broadcast or cache the data again; a serialized copy of a handle keeps it only after Mesh::adopt",
        ))
    }

    pub(super) fn chunks(&self) -> Result<&ChunkAccess> {
        self.chunks.get().ok_or_else(|| Error::NotReady { peer: self.peer, why: "it is starting".into() })
    }

    /// The store of the peer for which this thread works, if any.
    pub(super) fn current() -> Weak<Self> {
        CURRENT.with_borrow(Weak::clone)
    }

    /// Runs work with this store as the current one. The work must not unwind.
    pub(super) fn enter<T>(self: &Arc<Self>, work: impl FnOnce() -> T) -> T {
        let outer = CURRENT.replace(Arc::downgrade(self));
        let value = work();
        CURRENT.set(outer);
        value
    }

    async fn read_chunk(&self, blob: &Blob, chunk: ChunkId) -> Result<Bytes> {
        let store = self.chunks()?;
        let read = store.get(chunk, !matches!(blob, Blob::Object(_))).await;
        self.explain_loss(read).await
    }
}
