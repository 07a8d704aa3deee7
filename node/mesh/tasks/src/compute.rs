//! The [`Compute`] of a peer that runs a user's tasks and has no query engine.

mod attempt;
mod outputs;
pub(crate) mod shipped;

use std::sync::atomic::Ordering::Relaxed;
use std::sync::{Arc, OnceLock};

use bytes::Bytes;
use futures::future::{self, BoxFuture, FutureExt};
use shoal_chunker::{CutLimits, SpoolDir};
use shoal_ports::{Clock, Compute, Cut, Cutter, FrameStream, Planning, Spawner, Spool, TaskIo};
use shoal_runtime::{ActorRunner, Peer};
use shoal_types::{
    Error, Format, JobId, JobPlan, OutputId, PeerId, Query, QuerySource, Result, TaskReport, TaskSpec, wire,
};

use self::outputs::Outputs;
use crate::actor::ActorTypes;
use crate::handles::{ChunkAccess, HandleStore, Lease};
use crate::pipeline::planner;
use crate::pipeline::source::PlanContext;
use crate::request::{JobInput, RequestHead};
use crate::run::{MemoryBudget, Run};
use crate::worker::{Callback, PeerClient, TaskWorkers};
use crate::{Tasks, plan, wait_for};

/// Where a user's functions run.
pub trait TaskThreads: Send + Sync {
    /// Starts work that may block for any time, where it delays nothing else of the peer.
    fn start(&self, work: Box<dyn FnOnce() + Send>) -> BoxFuture<'static, Result<()>>;

    /// Blocks the calling task's thread until the work has finished. The work is dropped if the task is cancelled.
    fn block_on(&self, work: BoxFuture<'static, ()>);
}

/// What a [`TaskCompute`] is made of.
pub struct TaskComputeConfig {
    pub peer: PeerId,
    pub tasks: Tasks,
    pub threads: Arc<dyn TaskThreads>,
    pub spawner: Arc<dyn Spawner>,
    pub clock: Arc<dyn Clock>,
    /// The memory for the outputs of tasks, and for what reducers have fetched. The rest is spilled.
    pub memory_bytes: u64,
    /// `None` stands for the system's directory for temporary files.
    pub spill_dir: Option<Arc<SpoolDir>>,
    /// Smaller chunks than the usual ones, and a reducer for each of them, so that a small input has many tasks.
    pub small_chunks: Option<CutLimits>,
}

/// Plans the jobs of Rust tasks, runs those that it has, and keeps their outputs.
#[derive(Clone)]
pub struct TaskCompute(pub(crate) Arc<Shared>);

/// The buckets of an output, and its report.
pub(crate) type Finished = (Vec<Run>, TaskReport);

pub(crate) struct Shared {
    pub(crate) config: TaskComputeConfig,
    pub(crate) budget: Arc<MemoryBudget>,
    pub(crate) handles: Arc<HandleStore>,
    outputs: Outputs,
    workers: OnceLock<Arc<dyn TaskWorkers>>,
}

impl Shared {
    /// Keeps what a task has stored until its job is released on this peer. Call it on the task's thread.
    pub(crate) fn keep_for_job(&self, job: JobId, lease: Lease) -> Result<()> {
        let Some(peer) = self.handles.peer_client().cloned() else { return self.outputs.keep_lease(job, lease) };
        // A worker may be killed at any time, so its peer takes the chunks over.
        let chunks = lease.chunks().cloned().collect();
        wait_for(&self.config.threads, async move { peer.request(Callback::KeepForJob { job, chunks }).await })
    }

    fn forget_in_workers(&self, job: JobId) {
        if let Some(workers) = self.workers.get() {
            workers.forget(job);
        }
    }
}

impl TaskCompute {
    pub fn new(mut config: TaskComputeConfig) -> Self {
        let handles = HandleStore::install(&mut config);
        let budget = MemoryBudget::new(config.memory_bytes);
        Self(Arc::new(Shared { config, budget, handles, outputs: Outputs::default(), workers: OnceLock::new() }))
    }

    /// Connects it to its peer, as soon as that has started.
    pub fn attach(&self, peer: &Peer) {
        self.0.handles.attach(ChunkAccess::Peer(peer.temporary_store()));
    }

    /// Like [`TaskCompute::attach`], in a worker process.
    pub fn attach_in_worker(&self, peer: PeerClient) {
        self.0.handles.attach(ChunkAccess::Worker(peer));
    }

    /// Has workers run the code of shipped jobs, which otherwise runs in this process. Only the first call counts.
    pub fn use_workers(&self, workers: Arc<dyn TaskWorkers>) {
        self.0.workers.get_or_init(|| workers);
    }

    /// The data of broadcast values and cached datasets.
    pub fn handles(&self) -> &Arc<HandleStore> {
        &self.0.handles
    }

    /// What runs the program's own actors.
    pub fn actor_runner(&self) -> Arc<dyn ActorRunner> {
        let TaskComputeConfig { tasks, threads, clock, .. } = &self.0.config;
        Arc::new(ActorTypes { bodies: tasks.actors.clone(), threads: threads.clone(), clock: clock.clone() })
    }

    /// The bytes that have found no room in memory since the peer started.
    pub fn spilled_bytes(&self) -> u64 {
        self.0.budget.spilled_bytes.load(Relaxed)
    }
}

impl Compute for TaskCompute {
    fn version(&self) -> String {
        plan::ENGINE.into()
    }

    fn plan(&self, _: Query, _: Arc<dyn Planning>) -> BoxFuture<'static, Result<JobPlan>> {
        future::err(Error::invalid("this peer has no query engine", "send SQL to a peer of shoal up")).boxed()
    }

    fn plan_source(
        &self,
        source: QuerySource,
        _: u64,
        planning: Arc<dyn Planning>,
    ) -> BoxFuture<'static, Result<JobPlan>> {
        let reducer_input_bytes = self.0.config.small_chunks.map(|limits| limits.target_bytes as u64);
        match RequestHead::decode(&source) {
            Ok((head, JobInput::Pipeline(input))) => {
                planner::plan(head, input, PlanContext { planning, peer: self.0.clone() }).boxed()
            }
            Ok((head, input)) => plan::plan(head, input, planning, reducer_input_bytes).boxed(),
            Err(error) => future::err(error).boxed(),
        }
    }

    fn is_write(&self, source: &QuerySource) -> bool {
        wire::decode_prefix::<RequestHead>(&source.bytes).is_ok_and(|(head, _)| head.output.is_some())
    }

    fn run(&self, task: TaskSpec, fragment: Bytes, io: Arc<dyn TaskIo>) -> BoxFuture<'static, Result<TaskReport>> {
        attempt::run(self.0.clone(), task, fragment, io).boxed()
    }

    fn output(&self, output: OutputId, bucket: u32) -> Result<FrameStream> {
        Ok(self.0.outputs.bucket(output, bucket, self.0.config.peer)?.into_frames(self.0.config.spawner.clone()))
    }

    fn release(&self, job: JobId) {
        self.0.outputs.release(job);
        self.0.forget_in_workers(job);
    }

    fn forget(&self, job: JobId) {
        self.0.outputs.forget(job);
        self.0.forget_in_workers(job);
    }

    fn cutter(&self, name: &str, format: Format) -> Box<dyn Cutter> {
        let TaskComputeConfig { spill_dir, small_chunks, .. } = &self.0.config;
        let cutter = shoal_chunker::cutter(spill_dir.clone(), name, format, small_chunks.unwrap_or_default());
        cutter.unwrap_or_else(|| {
            let what = format!("'{name}' is {}, which only a peer with the query engine can cut", format.as_str());
            Box::new(RefusingCutter(Error::invalid(what, "put it with shoal put, at a peer of shoal up in this mesh")))
        })
    }

    fn spool(&self) -> Option<Box<dyn Spool>> {
        self.0.config.spill_dir.clone().map(SpoolDir::spool)
    }

    fn ends_record(&self, name: &str, format: Format, bytes: &[u8]) -> bool {
        shoal_chunker::ends_record(name, format, bytes)
    }
}

/// Fails a put. Every kind of peer must cut an object into the same chunks.
struct RefusingCutter(Error);

impl Cutter for RefusingCutter {
    fn push(&mut self, _: Bytes) -> Result<Vec<Cut>> {
        Err(self.0.clone())
    }

    fn finish(&mut self) -> Result<Vec<Cut>> {
        Err(self.0.clone())
    }
}
