//! Keeps the outputs of finished tasks, and counts their memory.

use std::collections::{HashMap, VecDeque};
use std::ops::Range;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

use arrow::datatypes::SchemaRef;
use parking_lot::Mutex;
use shoal_ports::OutputSelection;
use shoal_types::{Error, JobId, OutputId, Result};

use super::parts::KeptPart;
use super::sizes::{sizes_of, sizes_output};
use super::spill::{FrameSpan, SpillFile};
use super::spill_index::SpillIndex;

/// The number of released jobs that are remembered. Otherwise the output of a task that finishes after its job would
/// be kept forever.
const RELEASED_JOBS_REMEMBERED: usize = 1024;

/// Holds the outputs of this peer's tasks until their jobs are released.
#[derive(Debug)]
pub struct TaskOutputs {
    kept: Mutex<OutputsByJob>,
    memory: Arc<MemoryUse>,
}

#[derive(Debug, Default)]
struct OutputsByJob {
    jobs: HashMap<JobId, HashMap<OutputId, Arc<TaskOutput>>>,
    released: VecDeque<JobId>,
}

/// The bytes of outputs in memory, and their limit.
#[derive(Debug)]
pub(crate) struct MemoryUse {
    used: AtomicU64,
    limit: u64,
}

impl MemoryUse {
    pub(crate) fn add(self: &Arc<Self>, bytes: u64) -> MemoryShare {
        self.used.fetch_add(bytes, Ordering::Relaxed);
        MemoryShare { memory: Arc::clone(self), bytes }
    }

    pub(crate) fn is_over(&self) -> bool {
        self.used.load(Ordering::Relaxed) > self.limit
    }
}

/// A reservation of output memory. Dropping it releases the bytes.
#[derive(Debug)]
pub(crate) struct MemoryShare {
    memory: Arc<MemoryUse>,
    bytes: u64,
}

impl MemoryShare {
    /// Returns an empty share of the same memory.
    pub(crate) fn none(&self) -> Self {
        self.memory.add(0)
    }

    pub(crate) fn grow(&mut self, bytes: u64) {
        self.memory.used.fetch_add(bytes, Ordering::Relaxed);
        self.bytes += bytes;
    }

    pub(crate) fn shrink(&mut self, bytes: u64) {
        let bytes = bytes.min(self.bytes);
        self.memory.used.fetch_sub(bytes, Ordering::Relaxed);
        self.bytes -= bytes;
    }

    pub(crate) fn bytes(&self) -> u64 {
        self.bytes
    }

    pub(crate) fn clear(&mut self) {
        self.shrink(self.bytes);
    }
}

impl Drop for MemoryShare {
    fn drop(&mut self) {
        self.clear();
    }
}

/// One task's output: rows by bucket.
#[derive(Debug)]
pub struct TaskOutput {
    pub schema: SchemaRef,
    /// Empty if there is an `index`.
    pub(crate) buckets: Vec<Bucket>,
    pub(crate) index: Option<SpillIndex>,
    /// A hash of the bucket sizes that consumers fetch.
    pub sizes_hash: u128,
    pub sizes_total: u64,
    pub(crate) spilled: Option<Arc<SpillFile>>,
    /// Whether clients read this output, rather than tasks.
    pub(crate) is_answer: bool,
    /// The hashes of its join keys, in one bucket, if its stage publishes them.
    pub keys: Option<Arc<TaskOutput>>,
    pub(crate) memory: MemoryShare,
}

impl TaskOutput {
    /// Returns an output that lives for one read of this one.
    pub(super) fn derived(&self, schema: SchemaRef, buckets: Vec<Bucket>) -> Arc<Self> {
        let (spilled, memory) = (self.spilled.clone(), self.memory.none());
        Arc::new(Self {
            schema,
            buckets,
            index: None,
            sizes_hash: 0,
            sizes_total: 0,
            spilled,
            is_answer: false,
            keys: None,
            memory,
        })
    }

    pub(crate) fn bucket(&self, bucket: u32) -> Result<&Bucket> {
        let count = self.buckets.len();
        self.buckets.get(bucket as usize).ok_or_else(|| Error::bug(format!("bucket {bucket} of {count} was asked for")))
    }
}

/// The rows for one consumer: first the spilled ones, then those in memory.
#[derive(Debug, Default)]
pub(crate) struct Bucket {
    pub spans: Vec<FrameSpan>,
    pub parts: Vec<KeptPart>,
    pub rows: u64,
    /// The bytes of the rows' values; see [`super::size`].
    pub bytes: u64,
}

impl TaskOutputs {
    pub fn new(memory_limit_bytes: u64) -> Self {
        let memory = Arc::new(MemoryUse { used: AtomicU64::new(0), limit: memory_limit_bytes });
        Self { kept: Mutex::default(), memory }
    }

    pub(crate) fn memory(&self) -> &Arc<MemoryUse> {
        &self.memory
    }

    /// Reserves memory for prefetched bytes. They leave half of it to new outputs, which would otherwise spill.
    pub fn reserve_prefetch(&self, bytes: u64) -> Option<impl Send + Sync + use<>> {
        let share = self.memory.add(bytes);
        (self.memory.used.load(Ordering::Relaxed) <= self.memory.limit / 2).then_some(share)
    }

    pub fn put(&self, id: OutputId, output: TaskOutput) {
        let mut kept = self.kept.lock();
        if !kept.released.contains(&id.task.job) {
            kept.jobs.entry(id.task.job).or_default().insert(id, Arc::new(output));
        }
    }

    /// Returns the output that holds a selection, and the buckets of it to read. An output whose index cannot be read
    /// is lost.
    pub fn get(&self, id: OutputId, selection: &OutputSelection) -> Option<(Arc<TaskOutput>, Range<u32>)> {
        let output = self.kept.lock().jobs.get(&id.task.job)?.get(&id).cloned()?;
        match (selection, output.index.zip(output.spilled.clone())) {
            (OutputSelection::Keys, _) => Some((output.keys.clone()?, 0..1)),
            (OutputSelection::Sizes, None) => Some((sizes_output(&output, sizes_of(&output.buckets))?, 0..1)),
            (OutputSelection::Sizes, Some((index, file))) => {
                Some((sizes_output(&output, index.sizes(&file).ok()?)?, 0..1))
            }
            (OutputSelection::Buckets(buckets), None) => Some((output, buckets.clone())),
            (OutputSelection::Buckets(buckets), Some((index, file))) => {
                let selected = output.derived(Arc::clone(&output.schema), index.buckets(&file, buckets).ok()?);
                Some((selected, 0..buckets.end - buckets.start))
            }
        }
    }

    pub fn remove(&self, id: OutputId) {
        let dropped = self.kept.lock().jobs.get_mut(&id.task.job).and_then(|outputs| outputs.remove(&id));
        // Freeing memory and files happens outside the lock.
        drop(dropped);
    }

    pub fn forget(&self, job: JobId) {
        let dropped = self.kept.lock().jobs.remove(&job);
        // Freeing memory and files happens outside the lock.
        drop(dropped);
    }

    pub fn release(&self, job: JobId) {
        let dropped = {
            let mut kept = self.kept.lock();
            if !kept.released.contains(&job) {
                kept.released.push_back(job);
                if kept.released.len() > RELEASED_JOBS_REMEMBERED {
                    kept.released.pop_front();
                }
            }
            kept.jobs.remove(&job)
        };
        // Freeing memory and files happens outside the lock.
        drop(dropped);
    }
}
