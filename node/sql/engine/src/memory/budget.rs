//! The memory budget that a peer's tasks share with its column cache.
//!
//! The cache shrinks to make room for tasks. If memory is still short, a task stops and runs again alone. It does
//! not spill instead: spilling changes the order in which floats are added, so only the query's own limit may cause
//! it.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use parking_lot::Mutex;
use shoal_tables::parquet_scan::ColumnCache;
use shoal_types::{Error, PeerId};
use tokio::sync::RwLock;

/// Limits the memory that the operators of all tasks hold together.
#[derive(Debug)]
pub struct MemoryBudget {
    peer: PeerId,
    pub bytes: u64,
    used: Mutex<u64>,
    columns: Arc<ColumnCache>,
    /// Running tasks hold this lock shared. A task that needs all the memory holds it exclusively.
    pub(crate) turn: RwLock<()>,
}

impl MemoryBudget {
    pub fn new(peer: PeerId, bytes: u64, columns: Arc<ColumnCache>) -> Self {
        Self { peer, bytes, used: Mutex::new(0), columns, turn: RwLock::new(()) }
    }

    /// Updates the bytes in use, and returns whether they are within the budget.
    fn change(&self, change: impl FnOnce(u64) -> u64) -> bool {
        let mut used = self.used.lock();
        *used = change(*used);
        self.columns.fit_into(self.bytes.saturating_sub(*used));
        *used <= self.bytes
    }

    /// Returns the error for a task that does not fit even alone.
    pub(crate) fn exceeded(&self) -> Error {
        let (peer, mib) = (self.peer.short(), self.bytes >> 20);
        Error::invalid(
            format!("out of memory: a task needs more than the {mib} MiB that peer {peer} has for tasks"),
            format!("let it spill to disk with --task-memory {}MiB, or give the peer more memory", (mib / 2).max(1)),
        )
    }
}

/// Charges one run of a task to the budget.
#[derive(Debug)]
pub struct MemoryAccount {
    budget: Arc<MemoryBudget>,
    is_refused: AtomicBool,
}

impl MemoryAccount {
    pub fn new(budget: &Arc<MemoryBudget>) -> Arc<Self> {
        Arc::new(Self { budget: Arc::clone(budget), is_refused: AtomicBool::new(false) })
    }

    /// Reserves memory if the peer has it. After one refusal, every later request is refused.
    pub(super) fn try_take(&self, bytes: usize) -> bool {
        let is_granted = self.take(bytes) && !self.is_refused();
        if !is_granted {
            self.give_back(bytes);
            self.is_refused.store(true, Ordering::Relaxed);
        }
        is_granted
    }

    /// Reserves memory unconditionally, and returns whether it is within the budget.
    pub(super) fn take(&self, bytes: usize) -> bool {
        self.budget.change(|used| used + bytes as u64)
    }

    pub(super) fn give_back(&self, bytes: usize) {
        self.budget.change(|used| used - bytes as u64);
    }

    /// Whether this run was ever refused memory. The rows of such a run are discarded.
    pub(crate) fn is_refused(&self) -> bool {
        self.is_refused.load(Ordering::Relaxed)
    }
}
