//! The outputs of finished tasks, until their job is released.

use std::collections::{BTreeMap, VecDeque};
use std::sync::Arc;

use parking_lot::Mutex;
use shoal_types::{Error, JobId, OutputId, PeerId, Result};

use crate::handles::Lease;
use crate::pipeline::graph::Graph;
use crate::run::{FrameStore, Run};

/// Released jobs that are remembered, so that their late tasks leave nothing.
const RELEASED_MAX: usize = 1_024;

/// The graph of a pipeline, once a task has built it.
type GraphSlot = Arc<futures::lock::Mutex<Option<Arc<Graph>>>>;

#[derive(Default)]
pub(super) struct Outputs(Mutex<OutputsByJob>);

#[derive(Default)]
struct OutputsByJob {
    jobs: BTreeMap<JobId, JobOutputs>,
    released: VecDeque<JobId>,
}

struct JobOutputs {
    /// All outputs of a job spill to one file.
    store: FrameStore,
    buckets: BTreeMap<OutputId, Vec<Run>>,
    graph: GraphSlot,
    /// Keeps the temporary chunks that the outputs refer to.
    lease: Lease,
}

impl OutputsByJob {
    /// `None` once the job is released. `store` is the job's if it has none yet.
    fn of(&mut self, job: JobId, store: &FrameStore) -> Option<&mut JobOutputs> {
        if !self.jobs.contains_key(&job) && self.released.contains(&job) {
            return None;
        }
        Some(self.jobs.entry(job).or_insert_with(|| JobOutputs {
            store: store.clone(),
            buckets: BTreeMap::new(),
            graph: GraphSlot::default(),
            lease: Lease::default(),
        }))
    }
}

impl Outputs {
    /// The store of a job's outputs; `unused` if it has none yet.
    pub(super) fn store_of(&self, job: JobId, unused: FrameStore) -> Result<FrameStore> {
        Ok(self.0.lock().of(job, &unused).ok_or(Error::Cancelled)?.store.clone())
    }

    pub(super) fn graph_of(&self, job: JobId, store: &FrameStore) -> Result<GraphSlot> {
        Ok(self.0.lock().of(job, store).ok_or(Error::Cancelled)?.graph.clone())
    }

    pub(super) fn keep(&self, output: OutputId, buckets: Vec<Run>, store: &FrameStore) -> Result<()> {
        self.0.lock().of(output.task.job, store).ok_or(Error::Cancelled)?.buckets.insert(output, buckets);
        Ok(())
    }

    pub(super) fn keep_lease(&self, job: JobId, lease: Lease) -> Result<()> {
        self.0.lock().jobs.get_mut(&job).ok_or(Error::Cancelled)?.lease.merge(lease);
        Ok(())
    }

    pub(super) fn bucket(&self, output: OutputId, bucket: u32, holder: PeerId) -> Result<Run> {
        let all = self.0.lock();
        let run = all.jobs.get(&output.task.job).and_then(|job| job.buckets.get(&output)?.get(bucket as usize));
        run.cloned().ok_or(Error::OutputLost { output, holder })
    }

    pub(super) fn remove(&self, output: OutputId) {
        self.0.lock().jobs.get_mut(&output.task.job).and_then(|job| job.buckets.remove(&output));
    }

    pub(super) fn forget(&self, job: JobId) {
        self.0.lock().jobs.remove(&job);
    }

    pub(super) fn release(&self, job: JobId) {
        let all = &mut *self.0.lock();
        all.jobs.remove(&job);
        if all.released.len() >= RELEASED_MAX {
            all.released.pop_front();
        }
        all.released.push_back(job);
    }
}
