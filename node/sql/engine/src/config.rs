//! The settings of an engine.

use std::path::PathBuf;
use std::sync::Arc;

use shoal_ports::Programs;

/// Configures an engine. Start from [`EngineConfig::new`].
///
/// The two `*_bytes_target` fields decide how many partitions a query has. They do not change an answer's rows, but
/// floats are summed in partition order. Give every peer of a mesh the same values.
#[derive(Debug, Clone)]
pub struct EngineConfig {
    /// The number of threads that run tasks and plan queries, at least 1. As many again send outputs. The machine's
    /// core count is a good value.
    pub threads: usize,
    /// Task outputs stay in memory up to this many bytes, and spill beyond it. A quarter of the machine's memory is
    /// a good value.
    pub exchange_memory_bytes: u64,
    /// The bytes that all tasks' operators and the column cache may hold together. The cache shrinks to make room
    /// for tasks. Unlimited by default.
    pub working_memory_bytes: u64,
    /// The directory where outputs and operators spill. It must belong to this engine alone, which empties it at
    /// start.
    pub spill_dir: PathBuf,
    /// The bytes that one task's operators may spill. Beyond it the task fails with
    /// [`OutOfMemory`](shoal_types::Error::OutOfMemory).
    pub task_spill_bytes_max: u64,
    /// Adjacent parts of a table are scanned together up to this many bytes.
    /// 1 to 64 MiB.
    pub scan_bytes_target: u64,
    /// A shuffle has one partition per this many bytes of the query's tables.
    pub shuffle_bytes_target: u64,
    /// The size of the cache of Parquet footers, in bytes.
    pub footer_cache_bytes: usize,
    /// The size of the cache of decoded Parquet columns, in bytes. An eighth of the machine's memory is a good
    /// value.
    pub column_cache_bytes: u64,
    /// The size of the cache of plans, in bytes.
    pub plan_cache_bytes: u64,
    /// The number of decoded fragments that are cached for later tasks of their stages. A fragment takes some tens
    /// of KiB.
    pub fragment_cache_entries: usize,
    /// Runs the programs of jobs, if the machine's owner allows them.
    pub programs: Option<Arc<dyn Programs>>,
}

impl EngineConfig {
    pub const EXCHANGE_MEMORY_BYTES: u64 = 1 << 30;
    pub const TASK_SPILL_BYTES_MAX: u64 = 100 << 30;
    pub const SCAN_BYTES_TARGET: u64 = 64 << 20;
    pub const SHUFFLE_BYTES_TARGET: u64 = 64 << 20;
    pub const FOOTER_CACHE_BYTES: usize = 64 << 20;
    pub const COLUMN_CACHE_BYTES: u64 = 256 << 20;
    pub const PLAN_CACHE_BYTES: u64 = 32 << 20;
    pub const FRAGMENT_CACHE_ENTRIES: usize = 128;

    /// Returns the defaults, with `threads` threads and spill files under `spill_dir`.
    pub fn new(threads: usize, spill_dir: impl Into<PathBuf>) -> Self {
        Self {
            threads: threads.max(1),
            exchange_memory_bytes: Self::EXCHANGE_MEMORY_BYTES,
            working_memory_bytes: u64::MAX,
            spill_dir: spill_dir.into(),
            task_spill_bytes_max: Self::TASK_SPILL_BYTES_MAX,
            scan_bytes_target: Self::SCAN_BYTES_TARGET,
            shuffle_bytes_target: Self::SHUFFLE_BYTES_TARGET,
            footer_cache_bytes: Self::FOOTER_CACHE_BYTES,
            column_cache_bytes: Self::COLUMN_CACHE_BYTES,
            plan_cache_bytes: Self::PLAN_CACHE_BYTES,
            fragment_cache_entries: Self::FRAGMENT_CACHE_ENTRIES,
            programs: None,
        }
    }
}
