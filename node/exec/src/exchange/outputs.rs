use std::collections::{HashMap, VecDeque};
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use arrow::array::RecordBatch;
use arrow::datatypes::SchemaRef;
use shoal_types::{JobId, OutputId};

use super::spill::{FrameSpan, SpillFile};

/// Jobs released lately are remembered, so that the output of a task that
/// finishes after its job's end is not kept for ever.
const RELEASED_JOBS_REMEMBERED: usize = 1024;

/// The bucket by which the published keys of an output are asked for.
pub const KEYS_BUCKET: u32 = u32::MAX;

/// The outputs of the tasks that ran here, until their jobs are released.
#[derive(Debug)]
pub struct Outputs {
    kept: Mutex<Kept>,
    memory: Arc<MemoryUse>,
}

#[derive(Debug, Default)]
struct Kept {
    jobs: HashMap<JobId, HashMap<OutputId, Arc<Output>>>,
    released: VecDeque<JobId>,
}

/// Bytes of outputs in memory, against the most that there may be.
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

/// A part of the memory in use, given back when dropped.
#[derive(Debug)]
pub(crate) struct MemoryShare {
    memory: Arc<MemoryUse>,
    bytes: u64,
}

impl MemoryShare {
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
pub struct Output {
    pub schema: SchemaRef,
    pub(crate) buckets: Vec<Bucket>,
    pub(crate) spilled: Option<Arc<SpillFile>>,
    /// Whether clients read it, and not tasks.
    pub is_answer: bool,
    /// The keys of its rows in one bucket, if its stage publishes them.
    pub keys: Option<Arc<Output>>,
    pub(crate) _memory: MemoryShare,
}

/// The rows for one consumer: first those that were spilled, then the others.
#[derive(Debug, Default)]
pub(crate) struct Bucket {
    pub spans: Vec<FrameSpan>,
    pub batches: Vec<RecordBatch>,
    /// The rows of each batch that the consumer gets; see [`super::borders`].
    pub batch_rows: Vec<usize>,
}

impl Outputs {
    pub fn new(memory_limit_bytes: u64) -> Self {
        let memory = Arc::new(MemoryUse { used: AtomicU64::new(0), limit: memory_limit_bytes });
        Self { kept: Mutex::default(), memory }
    }

    pub(crate) fn memory(&self) -> &Arc<MemoryUse> {
        &self.memory
    }

    pub fn put(&self, id: OutputId, output: Output) {
        let mut kept = self.lock();
        if !kept.released.contains(&id.task.job) {
            kept.jobs.entry(id.task.job).or_default().insert(id, Arc::new(output));
        }
    }

    /// The output that has a bucket, and its number there.
    pub fn get(&self, id: OutputId, bucket: u32) -> Option<(Arc<Output>, u32)> {
        let output = self.lock().jobs.get(&id.task.job)?.get(&id).cloned()?;
        match &output.keys {
            Some(keys) if bucket == KEYS_BUCKET => Some((Arc::clone(keys), 0)),
            _ => Some((output, bucket)),
        }
    }

    pub fn forget(&self, job: JobId) {
        let dropped = self.lock().jobs.remove(&job);
        // As below.
        drop(dropped);
    }

    pub fn release(&self, job: JobId) {
        let dropped = {
            let mut kept = self.lock();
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

    fn lock(&self) -> MutexGuard<'_, Kept> {
        self.kept.lock().unwrap_or_else(PoisonError::into_inner)
    }
}
