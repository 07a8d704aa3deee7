//! Writes and reads replicated chunks, and verifies them whenever they are read.

pub(crate) mod availability;
pub(crate) mod circuit_breaker;
pub(crate) mod deferred;
pub(crate) mod guard;
pub(crate) mod hedge_delay;
pub(crate) mod hedged_read;
pub(crate) mod per_peer;
pub(crate) mod pieces;
pub(crate) mod progress;
pub(crate) mod read;
pub(crate) mod read_pattern;
pub(crate) mod receive;
pub(crate) mod serve;
pub mod temporary;
pub(crate) mod transfer;
pub(crate) mod write;
pub(crate) mod write_targets;

use std::ops::Deref;
use std::sync::Arc;

use parking_lot::Mutex;
use shoal_budget::ClientBudget;
use shoal_cache::ByteLru;
use shoal_cluster::common::gauge::Gauge;
use shoal_cluster::common::node::Node;
use shoal_types::{ChunkId, HashedChunk};
use tokio::sync::Semaphore;

use crate::chunks::circuit_breaker::CircuitBreaker;
use crate::chunks::deferred::DeferredChunks;
use crate::chunks::guard::ChunkGuard;
use crate::chunks::hedge_delay::HedgeDelay;
use crate::chunks::per_peer::PerPeer;
use crate::chunks::pieces::FIRST_PIECES_AT_ONCE;
use crate::chunks::progress::SendProgress;
use crate::chunks::read_pattern::RangeReads;
use crate::chunks::receive::InboundLanes;
use crate::chunks::temporary::TemporaryChunks;

/// The longest chunk that any peer takes.
const CHUNK_BYTES_MAX: u32 = 64 << 20;

/// Tries at an owner that answers and does not take the chunk.
const TRIES: u32 = 3;

/// Chunks put through this peer that it writes itself at once. If its disk hangs, no
/// more than these stay in memory.
const KEEPING_AT_ONCE: usize = 32;

/// The chunks of the cluster: written to their owners, read from any holder.
pub struct Chunks {
    pub(crate) node: Arc<Node>,
    /// Protects chunks here that are in use from deletion.
    pub(crate) guard: ChunkGuard,
    pub(crate) temporary: TemporaryChunks,
    pub(crate) deferred: DeferredChunks,
    /// Which peers do not acknowledge copies in time.
    pub circuit_breaker: CircuitBreaker,
    /// The memory that clients and the flows of other peers may hold.
    pub client_budget: ClientBudget,
    first_piece_permits: Semaphore,
    /// Verified chunks of other peers, so that a task that reads a chunk range by range fetches it once.
    cache: Mutex<ByteLru<ChunkId, HashedChunk>>,
    hedge_delay: HedgeDelay,
    range_reads: RangeReads,
    /// Slots for chunks that other peers put here.
    inbound_write_permits: Arc<Semaphore>,
    inbound_lanes: InboundLanes,
    send_progress: PerPeer<SendProgress>,
    /// Slots for chunks that are put through this peer and written here.
    local_write_permits: Arc<Semaphore>,
    /// Memory for chunks whose put has returned before all copies were made, a permit
    /// for each byte.
    async_replication_budget: Arc<Semaphore>,
}

impl Chunks {
    pub fn new(node: &Arc<Node>) -> Self {
        let bounds = &node.config.bounds;
        Self {
            node: node.clone(),
            guard: ChunkGuard::default(),
            temporary: TemporaryChunks::default(),
            deferred: DeferredChunks::default(),
            circuit_breaker: CircuitBreaker::default(),
            client_budget: ClientBudget::new(node.me),
            first_piece_permits: Semaphore::new(FIRST_PIECES_AT_ONCE),
            cache: ByteLru::new(bounds.chunk_cache_bytes).into(),
            hedge_delay: HedgeDelay::new(),
            range_reads: RangeReads::default(),
            inbound_write_permits: Arc::new(Semaphore::new(bounds.inbound_chunks)),
            inbound_lanes: InboundLanes::new(bounds.inbound_chunks),
            send_progress: PerPeer::default(),
            local_write_permits: Arc::new(Semaphore::new(KEEPING_AT_ONCE)),
            async_replication_budget: Arc::new(Semaphore::new(bounds.lagging_bytes)),
        }
    }

    /// How full its queues and its cache are.
    pub fn gauges(&self) -> Vec<Gauge> {
        let bounds = &self.config.bounds;
        let taken = |permits: &Semaphore, all: usize| all.saturating_sub(permits.available_permits());
        let cached_max = usize::try_from(bounds.chunk_cache_bytes).unwrap_or(usize::MAX);
        vec![
            Gauge::new(
                "chunks coming in",
                taken(&self.inbound_write_permits, bounds.inbound_chunks),
                bounds.inbound_chunks,
            ),
            Gauge::new(
                "bytes of copies that follow",
                taken(&self.async_replication_budget, bounds.lagging_bytes),
                bounds.lagging_bytes,
            ),
            Gauge::new("chunks being kept here", taken(&self.local_write_permits, KEEPING_AT_ONCE), KEEPING_AT_ONCE),
            Gauge::new("cached chunk bytes", self.cache.lock().bytes() as usize, cached_max),
        ]
    }
}

impl Deref for Chunks {
    type Target = Node;

    fn deref(&self) -> &Node {
        &self.node
    }
}
