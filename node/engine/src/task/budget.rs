//! The memory that all tasks of a peer share with its cache of columns.
//!
//! The cache gives way to tasks. A task that finds the rest taken stops and
//! runs again alone. It does not spill instead: spilling changes the order in
//! which floats are added, so only the query's own limit may cause it.

use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex, PoisonError};

use shoal_tables::parquet_scan::ColumnCache;
use shoal_types::{Error, PeerId};
use tokio::sync::RwLock;

/// What the operators of all tasks may hold together.
#[derive(Debug)]
pub(crate) struct Budget {
    peer: PeerId,
    bytes: u64,
    used: Mutex<u64>,
    columns: Arc<ColumnCache>,
    /// Running tasks share it; one that needs all the memory holds it alone.
    pub(super) turn: RwLock<()>,
}

impl Budget {
    pub(crate) fn new(peer: PeerId, bytes: u64, columns: Arc<ColumnCache>) -> Self {
        Self { peer, bytes, used: Mutex::new(0), columns, turn: RwLock::new(()) }
    }

    /// Changes what is in use; returns whether that is within the budget.
    fn change(&self, change: impl FnOnce(u64) -> u64) -> bool {
        let mut used = self.used.lock().unwrap_or_else(PoisonError::into_inner);
        *used = change(*used);
        self.columns.fit_into(self.bytes.saturating_sub(*used));
        *used <= self.bytes
    }

    /// The error of a task that does not fit even alone.
    pub(super) fn exceeded(&self) -> Error {
        let (peer, mib) = (self.peer.short(), self.bytes >> 20);
        Error::invalid(
            format!("out of memory: a task needs more than the {mib} MiB that peer {peer} has for tasks"),
            format!("let it spill to disk with --task-memory {}MiB, or give the peer more memory", (mib / 2).max(1)),
        )
    }
}

/// One run of a task, as the budget sees it.
#[derive(Debug)]
pub(crate) struct Account {
    budget: Arc<Budget>,
    is_refused: AtomicBool,
}

impl Account {
    pub(super) fn new(budget: &Arc<Budget>) -> Arc<Self> {
        Arc::new(Self { budget: Arc::clone(budget), is_refused: AtomicBool::new(false) })
    }

    /// Takes memory if the peer has it. After one refusal, all are refused.
    pub(super) fn try_take(&self, bytes: usize) -> bool {
        let is_granted = self.take(bytes) && !self.is_refused();
        if !is_granted {
            self.give_back(bytes);
            self.is_refused.store(true, Ordering::Relaxed);
        }
        is_granted
    }

    /// Counts memory in any case; returns whether the peer has it.
    pub(super) fn take(&self, bytes: usize) -> bool {
        self.budget.change(|used| used + bytes as u64)
    }

    pub(super) fn give_back(&self, bytes: usize) {
        self.budget.change(|used| used - bytes as u64);
    }

    /// Whether it was ever refused memory. The rows of such a run are not used.
    pub(super) fn is_refused(&self) -> bool {
        self.is_refused.load(Ordering::Relaxed)
    }
}
