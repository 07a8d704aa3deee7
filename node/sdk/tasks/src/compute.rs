//! The [`RustExecutor`] of a peer: it plans and runs a user's tasks.

mod attempt;
mod outputs;
pub(crate) mod shipped;
mod without_engine;

use std::sync::atomic::Ordering::Relaxed;
use std::sync::{Arc, OnceLock};

use bytes::Bytes;
use futures::future::{self, BoxFuture, FutureExt};
use shoal_chunker::{CutLimits, SpoolDir};
use shoal_ports::{Clock, Compute, FrameStream, Planning, RustExecutor, Spawner, TaskIo};
use shoal_runtime::{ActorRunner, Peer};
use shoal_types::{
    Fitness, JobId, JobPlan, OutputId, PeerId, ProgramNeeds, Result, RustJob, StagePlan, StageTraits, TaskReport,
    TaskSpec, wire,
};

use self::outputs::Outputs;
use self::without_engine::WithoutEngine;
use crate::actor::ActorTypes;
use crate::fragment::{Fragment, Sink};
use crate::handles::{ChunkAccess, HandleStore, Lease};
use crate::offer::{OfferedResources, TaskOffer};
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

    /// Calls `poll` where the futures of a user find their runtime.
    fn enter_runtime(&self, poll: &mut dyn FnMut()) {
        poll();
    }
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
    resources: OnceLock<OfferedResources>,
}

impl Shared {
    /// Keeps what a task has stored until its job is released on this peer. Call it on the task's thread.
    pub(crate) fn keep_for_job(&self, job: JobId, lease: Lease) -> Result<()> {
        let Some(peer) = self.handles.peer_client().cloned() else { return self.outputs.keep_lease(job, lease) };
        // A worker may be killed at any time, so its peer takes the chunks over.
        let chunks = lease.chunks().cloned().collect();
        wait_for(&self.config.threads, async move { peer.request(Callback::KeepForJob { job, chunks }).await })
    }

    fn resources(&self) -> &OfferedResources {
        self.resources.get_or_init(OfferedResources::default)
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
        Self(Arc::new(Shared {
            config,
            budget,
            handles,
            outputs: Outputs::default(),
            workers: OnceLock::new(),
            resources: OnceLock::new(),
        }))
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

    /// Sets the labels and GPUs for tasks that run in this process. Call it before the peer starts.
    pub fn offer(&self, offer: TaskOffer) {
        self.0.resources.get_or_init(|| OfferedResources::new(offer));
    }

    /// Has the outputs of tasks count as exchange memory of the peer's engine, and spill when that has no room.
    pub fn share_memory_with(&self, engine: Arc<dyn Compute>) {
        self.0.budget.engine.get_or_init(|| engine);
    }

    /// What stands for the engine in a peer that has none.
    pub fn without_engine(&self) -> Arc<dyn Compute> {
        let TaskComputeConfig { peer, spill_dir, small_chunks, .. } = &self.0.config;
        let (spill_dir, cut_limits) = (spill_dir.clone(), small_chunks.unwrap_or_default());
        Arc::new(WithoutEngine { peer: *peer, spill_dir, cut_limits })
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

impl RustExecutor for TaskCompute {
    fn plan(&self, job: RustJob, planning: Arc<dyn Planning>) -> BoxFuture<'static, Result<JobPlan>> {
        let reducer_input_bytes = self.0.config.small_chunks.map(|limits| limits.target_bytes as u64);
        match RequestHead::decode(&job) {
            Ok((head, JobInput::Pipeline(input))) => {
                planner::plan(head, input, PlanContext { planning, peer: self.0.clone() }).boxed()
            }
            Ok((head, input)) => plan::plan(head, input, planning, reducer_input_bytes).boxed(),
            Err(error) => future::err(error).boxed(),
        }
    }

    fn is_write(&self, job: &RustJob) -> bool {
        wire::decode_prefix::<RequestHead>(&job.request).is_ok_and(|(head, _)| head.output.is_some())
    }

    fn stage_traits(&self, stage: &StagePlan, needs: &ProgramNeeds) -> Result<StageTraits> {
        let (Fragment { step, sink, mut traits, .. }, _) = wire::decode_prefix(&stage.fragment)?;
        traits.is_streamable = matches!(sink, Sink::Answer);
        traits.programs.extend((step.has_needs() && !needs.is_empty()).then(|| needs.clone()));
        Ok(traits)
    }

    fn fitness(&self, needs: &ProgramNeeds) -> Option<Fitness> {
        self.0.workers.get().is_none().then(|| self.0.resources().fitness(needs))
    }

    fn run(&self, task: TaskSpec, fragment: Bytes, io: Arc<dyn TaskIo>) -> BoxFuture<'static, Result<TaskReport>> {
        attempt::run(self.0.clone(), task, fragment, io).boxed()
    }

    fn output(&self, output: OutputId, bucket: u32) -> Result<FrameStream> {
        Ok(self.0.outputs.bucket(output, bucket, self.0.config.peer)?.into_frames(self.0.config.spawner.clone()))
    }

    fn drop_output(&self, output: OutputId) {
        self.0.outputs.remove(output);
    }

    fn release(&self, job: JobId) {
        self.0.outputs.release(job);
        self.0.forget_in_workers(job);
    }

    fn forget(&self, job: JobId) {
        self.0.outputs.forget(job);
        self.0.forget_in_workers(job);
    }
}
