//! Runs tasks for coordinators on all peers, including this one.

mod adoption;
mod flows;
pub(crate) mod io;
mod orders;
mod output_retention;
pub(crate) mod shipments;
pub(crate) mod slots;
pub(crate) mod waiters;
mod waiting_reads;

use std::collections::{BTreeMap, VecDeque};
use std::sync::Arc;
use std::sync::atomic::{AtomicU32, AtomicUsize};
use std::time::Duration;

use bytes::Bytes;
use futures::channel::oneshot;
use futures::future::{Either, select};
use ractor::{Actor, ActorProcessingErr, ActorRef, RpcReplyPort};
use serde::{Deserialize, Serialize};
use shoal_cluster::common::actor_handle::ActorHandle;
use shoal_cluster::common::background;
use shoal_cluster::common::fault_injection::InjectedBug;
use shoal_cluster::common::gauge::Level;
use shoal_cluster::common::node::Node;
use shoal_job::PrefetchOrder;
use shoal_messages::{Request, Response};
use shoal_objects::chunks::Chunks;
use shoal_objects::gc::Gc;
use shoal_types::{
    Error, JobId, JobStanding, JobTerms, OutputId, PeerId, ProgramReport, Result, Salvage, TaskReport, TaskSpec,
    TaskTerms,
};

use crate::capabilities::KnownCapabilities;
use crate::jobs::exchange::{Exchange, shared_pins};
use crate::jobs::tables::output::JobFiles;
use crate::jobs::worker::adoption::JobHistory;
use crate::jobs::worker::io::WorkerIo;
use crate::jobs::worker::output_retention::{CoordinatorReply, RetainedOutputs, RetentionDecision};
use crate::jobs::worker::shipments::HostedShipments;
use crate::jobs::worker::slots::Slots;
use crate::jobs::worker::waiters::Waiters;
use crate::jobs::{JobServices, Jobs};
use crate::result_cache::results::KeptResults;

/// Released jobs that are remembered, so that their late tasks are refused.
const RELEASED_MAX: usize = 1_024;

/// The interval at which coordinators of idle jobs are asked.
const LOOK: Duration = Duration::from_secs(1);

/// How long a freed slot waits for the next task of a job with priority: a round trip, amply.
const RESERVED_FOR: Duration = Duration::from_millis(100);

pub(crate) enum WorkerMsg {
    Run(Box<Assignment>),
    /// A new coordinator waits for a task that an earlier one has started.
    Await {
        output: OutputId,
        epoch: u32,
        report: ResultSender,
    },
    /// The coordinator has stopped waiting for a task.
    Abandoned {
        output: OutputId,
        is_cancelled: bool,
    },
    /// A task has ended, without a result if it was stopped. Its slot is free.
    Ended(OutputId, Option<Result<TaskResult>>),
    /// A job has a new coordinator, which asks what is here of its plan.
    Adopt {
        job: JobId,
        coordinator: PeerId,
        epoch: u32,
        plan: u32,
        reply: RpcReplyPort<Result<Vec<Salvage>>>,
    },
    /// Asks for the tasks of a job that wait for a slot.
    Waiting(JobId, RpcReplyPort<Vec<OutputId>>),
    /// A slot has been kept for a job for long enough.
    EndReservation(JobId, u64),
    /// A task has begun or ended to wait for jobs of its own, or for a remote file.
    LoansChanged,
    /// Time to ask the coordinators of idle jobs.
    Look,
    /// The reply about a job.
    Heard(JobId, CoordinatorReply),
    /// The client has read these parts of an answer.
    DropOutputs(Vec<OutputId>),
    /// Later tasks will read these buckets.
    Prefetch(PrefetchOrder),
    /// A job is over: its tasks and outputs are dropped.
    Release(JobId),
}

/// A task as a coordinator hands it over.
pub(crate) struct Assignment {
    pub(crate) spec: TaskSpec,
    pub(crate) terms: TaskTerms,
    pub(crate) job_terms: Arc<JobTerms>,
    /// `None` if it is to be fetched from the coordinator.
    pub(crate) fragment: Option<Bytes>,
    pub(crate) report: ResultSender,
}

/// Where the result of a task goes.
pub(crate) type ResultSender = oneshot::Sender<Result<TaskResult>>;

/// What a finished task tells its coordinator.
#[derive(Clone, Serialize, Deserialize)]
pub(crate) struct TaskResult {
    pub(crate) report: TaskReport,
    /// What its programs have reported, unless that is nothing.
    pub(crate) programs: Option<Box<ProgramReport>>,
}

struct RunningTask {
    terms: TaskTerms,
    since: Duration,
    /// Dropping it stops the task. The slot stays taken until the task has ended.
    cancel: Option<oneshot::Sender<()>>,
    /// `None` while no coordinator waits for it.
    report: Option<ResultSender>,
}

pub(crate) struct Worker;

pub(crate) struct WorkerState {
    jobs: Arc<Jobs>,
    slots: Slots<Assignment>,
    running: BTreeMap<OutputId, RunningTask>,
    histories: BTreeMap<JobId, JobHistory>,
    released: VecDeque<JobId>,
    kept: RetainedOutputs,
    /// Whether the next `Look` is scheduled.
    looks: bool,
}

impl Actor for Worker {
    type Msg = WorkerMsg;
    type State = WorkerState;
    type Arguments = WorkerState;

    async fn pre_start(&self, _: ActorRef<Self::Msg>, state: WorkerState) -> Result<WorkerState, ActorProcessingErr> {
        Ok(state)
    }

    async fn handle(
        &self,
        myself: ActorRef<Self::Msg>,
        message: Self::Msg,
        state: &mut WorkerState,
    ) -> Result<(), ActorProcessingErr> {
        // A reply fails if its asker has gone, and then nobody needs it.
        match message {
            WorkerMsg::Run(task) => state.admit(*task),
            WorkerMsg::Await { output, epoch, report } => state.attach(output, epoch, report),
            WorkerMsg::Abandoned { output, is_cancelled } => state.abandon(output, is_cancelled),
            WorkerMsg::Ended(output, result) => {
                state.ended(output, result);
                state.reserve_slot(&myself, output.task.job);
            }
            WorkerMsg::EndReservation(job, reservation) => state.slots.end_reservation(job, reservation),
            WorkerMsg::Adopt { job, coordinator, epoch, plan, reply } => {
                let _ = reply.send(state.adopt(job, coordinator, epoch, plan));
            }
            WorkerMsg::Waiting(job, reply) => {
                let _ = reply.send(state.slots.waiting_of(job).map(|task| task.spec.output).collect());
            }
            WorkerMsg::LoansChanged => state.slots.set_lent(state.jobs.runner.lent_slots()),
            WorkerMsg::Look => {
                state.looks = false;
                state.ask_after(&myself);
            }
            WorkerMsg::Heard(job, reply) => state.heard(job, reply),
            WorkerMsg::DropOutputs(outputs) => state.drop_outputs(&outputs),
            WorkerMsg::Prefetch(order) => state.prefetch(&order),
            WorkerMsg::Release(job) => state.release(job),
        }
        state.look_later(&myself);
        while let Some(next) = state.slots.next() {
            state.start(&myself, next);
        }
        state.jobs.runner.running_tasks.set(state.slots.taken());
        state.jobs.runner.waiting_tasks.set(state.slots.waiting());
        Ok(())
    }
}

impl WorkerState {
    pub(crate) fn new(jobs: &Arc<Jobs>) -> Self {
        Self {
            jobs: jobs.clone(),
            slots: Slots::new(jobs.runner.slots()),
            running: BTreeMap::new(),
            histories: BTreeMap::new(),
            released: VecDeque::new(),
            kept: RetainedOutputs::default(),
            looks: false,
        }
    }

    fn admit(&mut self, task: Assignment) {
        let (job, jobs) = (task.spec.output.task.job, self.jobs.clone());
        let is_full = self.slots.waiting() >= jobs.config.bounds.waiting_tasks;
        let admitted = if self.released.contains(&job) && !jobs.has_injected(InjectedBug::RunsReleasedTasks) {
            Err(Error::Cancelled)
        } else if is_full && !jobs.has_injected(InjectedBug::UnboundedQueue)
            || self.running.contains_key(&task.spec.output)
        {
            Err(Error::Busy { peer: jobs.me, retry_after_ms: 500 })
        } else {
            self.raise_epoch(job, task.terms.epoch)
        };
        if let Err(refusal) = admitted {
            // The coordinator may be gone already.
            let _ = task.report.send(Err(refusal));
            return;
        }
        self.stop_orphans(job);
        if !jobs.has_injected(InjectedBug::RunsReleasedTasks) {
            self.kept.began(job, task.spec.coordinator, jobs.ports.clock.now());
        }
        self.slots.push(job, task.terms, task);
    }

    fn start(
        &mut self,
        myself: &ActorRef<WorkerMsg>,
        Assignment { spec, terms, job_terms, fragment, report }: Assignment,
    ) {
        let (jobs, myself) = (self.jobs.clone(), myself.clone());
        let (output, (cancel, cancelled)) = (spec.output, oneshot::channel::<()>());
        let since = jobs.ports.clock.now();
        self.running.insert(output, RunningTask { terms, since, cancel: Some(cancel), report: Some(report) });
        self.jobs.spawn("task", async move {
            let io = WorkerIo::new(jobs.runner.clone()).with_terms(job_terms);
            // Processes never get more than the peer's slots.
            let io = if terms.runs_programs { io } else { io.lending_its_slot() };
            let run = std::pin::pin!(jobs.runner.run_task(spec, Arc::new(io), fragment, terms.is_rust));
            let result = match select(background::catch_panic(run), cancelled).await {
                Either::Left((result, _)) => Some(result.flatten()),
                Either::Right(_) => None,
            };
            let _ = myself.cast(WorkerMsg::Ended(output, result));
        });
    }

    fn ended(&mut self, output: OutputId, result: Option<Result<TaskResult>>) {
        let (job, task) = (output.task.job, self.running.remove(&output));
        let now = self.jobs.ports.clock.now();
        self.slots.free(job, task.as_ref().map_or(Duration::ZERO, |task| now.saturating_sub(task.since)));
        let (Some(task), Some(result)) = (task, result) else { return };
        if let (Ok(result), Some(history)) = (&result, self.histories.get_mut(&job)) {
            history.add(task.terms.plan, output, result);
        }
        if let Some(report) = task.report {
            self.answer(job, report, result);
        }
    }

    fn reserve_slot(&mut self, myself: &ActorRef<WorkerMsg>, job: JobId) {
        let Some(reservation) = self.slots.reserve(job) else { return };
        let (sleep, myself) = (self.jobs.ports.clock.sleep(RESERVED_FOR), myself.clone());
        self.jobs.spawn("slot reservation", async move {
            sleep.await;
            let _ = myself.cast(WorkerMsg::EndReservation(job, reservation));
        });
    }

    /// Ends a coordinator's wait for a task.
    fn answer(&mut self, job: JobId, report: ResultSender, result: Result<TaskResult>) {
        self.kept.ended(job, self.jobs.ports.clock.now());
        // The coordinator may have gone this moment.
        let _ = report.send(result);
    }

    fn heard(&mut self, job: JobId, reply: CoordinatorReply) {
        match self.kept.heard(job, reply, self.jobs.ports.clock.now()) {
            RetentionDecision::Keep if reply == CoordinatorReply::Runs => self.stop_orphans(job),
            RetentionDecision::Keep => {}
            RetentionDecision::Release => {
                tracing::info!(%job, "released a job that is over");
                self.release(job);
            }
            RetentionDecision::Forget => {
                tracing::info!(%job, "dropped the outputs of a job whose coordinator is gone");
                self.drop_tasks(job);
                self.jobs.ports.forget_outputs(job);
                self.jobs.files.stored.forget(job);
            }
        }
    }

    /// Nobody would drop the bytes of a job that this worker does not know.
    fn prefetch(&self, order: &PrefetchOrder) {
        if let Some(job) = order.outputs.first().map(|pin| pin.output.task.job).filter(|job| self.kept.has(*job)) {
            self.jobs.exchange.prefetch(job, order);
        }
    }

    fn release(&mut self, job: JobId) {
        // The end of a task's flow would stop it too, but arrives behind all bytes that
        // are on their way here.
        self.drop_tasks(job);
        self.jobs.ports.release_outputs(job);
        self.jobs.files.stored.release(job);
        self.jobs.standbys.dismiss(job);
        if self.released.contains(&job) {
            return;
        }
        if self.released.len() >= RELEASED_MAX {
            self.released.pop_front();
        }
        self.released.push_back(job);
    }

    fn drop_tasks(&mut self, job: JobId) {
        self.slots.forget(job);
        for (_, task) in self.running.iter_mut().filter(|(output, _)| output.task.job == job) {
            (task.cancel, task.report) = (None, None);
        }
        self.histories.remove(&job);
        self.jobs.exchange.prefetched.forget(job);
        self.kept.released(job);
    }

    /// Schedules the next look, as long as there are jobs.
    fn look_later(&mut self, myself: &ActorRef<WorkerMsg>) {
        if self.looks || self.kept.is_empty() {
            return;
        }
        self.looks = true;
        let (jobs, myself) = (self.jobs.clone(), myself.clone());
        self.jobs.spawn("worker look", async move {
            jobs.ports.clock.sleep(LOOK).await;
            // If the actor has stopped, looking ends.
            let _ = myself.cast(WorkerMsg::Look);
        });
    }

    fn ask_after(&mut self, myself: &ActorRef<WorkerMsg>) {
        for (job, coordinator) in self.kept.due(self.jobs.ports.clock.now()) {
            let (jobs, myself) = (self.jobs.clone(), myself.clone());
            self.jobs.spawn("worker ask", async move {
                let reply = match jobs.call(coordinator, Request::JobStanding { job }).await {
                    Ok(Response::JobStanding(JobStanding::Runs)) => CoordinatorReply::Runs,
                    Ok(Response::JobStanding(JobStanding::Over)) => CoordinatorReply::Over,
                    Ok(_) => CoordinatorReply::Unknown,
                    Err(_) => CoordinatorReply::None { is_live: jobs.is_live(coordinator) },
                };
                let _ = myself.cast(WorkerMsg::Heard(job, reply));
            });
        }
    }
}

/// What the worker's actor shares with its tasks, and with the flows that bring them.
pub(crate) struct TaskRunner {
    node: Arc<Node>,
    chunks: Arc<Chunks>,
    gc: Arc<Gc>,
    kept_results: Arc<KeptResults>,
    capabilities: Arc<KnownCapabilities>,
    files: Arc<JobFiles>,
    exchange: Arc<Exchange>,
    pub(crate) actor: ActorHandle<WorkerMsg>,
    hosted_shipments: HostedShipments,
    /// The tasks that run or wait here for the coordinators of other peers.
    pub(super) foreign_tasks: AtomicU32,
    pub(super) running_tasks: Level,
    pub(super) waiting_tasks: Level,
    pub(super) waiters: Waiters,
    tasks_awaiting_reads: AtomicUsize,
}

impl TaskRunner {
    pub(super) fn new(services: &JobServices<'_>, files: &Arc<JobFiles>, exchange: &Arc<Exchange>) -> Self {
        Self {
            node: services.metadata.node.clone(),
            chunks: services.chunks.clone(),
            gc: services.gc.clone(),
            kept_results: services.kept_results.clone(),
            capabilities: services.capabilities.clone(),
            files: files.clone(),
            exchange: exchange.clone(),
            actor: ActorHandle::default(),
            hosted_shipments: HostedShipments::default(),
            foreign_tasks: AtomicU32::new(0),
            running_tasks: Level::default(),
            waiting_tasks: Level::default(),
            waiters: Waiters::default(),
            tasks_awaiting_reads: AtomicUsize::new(0),
        }
    }

    pub(super) fn slots(&self) -> usize {
        self.node.config.info.slots.max(1) as usize
    }

    /// Passes an order of the scheduler on to its peer.
    pub(crate) fn order_prefetch(self: &Arc<Self>, order: PrefetchOrder) {
        if order.peer == self.node.me {
            return self.prefetch_here(order);
        }
        let PrefetchOrder { peer, outputs, buckets, bucket_bytes } = order;
        let runner = self.clone();
        self.node.spawn("order prefetch", async move {
            if let Err(error) = runner.node.call(peer, Request::Prefetch { outputs, buckets, bucket_bytes }).await {
                tracing::debug!(%error, peer = %peer.short(), "a peer does not prefetch");
            }
        });
    }

    pub(crate) fn drop_outputs_here(&self, outputs: Vec<OutputId>) {
        self.actor.cast(WorkerMsg::DropOutputs(outputs));
    }

    pub(crate) fn prefetch_here(&self, order: PrefetchOrder) {
        self.actor.cast(WorkerMsg::Prefetch(order));
    }

    async fn run_task(
        self: &Arc<Self>,
        mut spec: TaskSpec,
        io: Arc<WorkerIo>,
        fragment: Option<Bytes>,
        is_rust: bool,
    ) -> Result<TaskResult> {
        if shared_pins::is_referring(&spec) {
            let shared = self.exchange.fetched_fragments.get(&self.exchange, &spec).await?;
            spec = shared_pins::complete(spec, &shared)?;
        }
        let fragment = match fragment {
            Some(fragment) => fragment,
            None => self.exchange.fetched_fragments.get(&self.exchange, &spec).await?,
        };
        let output = spec.output;
        tracing::debug!(%output, job = %output.task.job, "runs a task");
        let result = match is_rust {
            true => self.node.ports.require_rust()?.run(spec, fragment, io.clone()).await,
            false => self.node.ports.compute.run(spec, fragment, io.clone()).await,
        };
        // A user's error may quote rows. It goes to the job, which can be removed, and not to the log.
        if let Err(error) = &result
            && error.class() != shoal_types::ErrorClass::User
        {
            tracing::info!(%output, job = %output.task.job, %error, "a task failed");
        }
        // A coordinator needs only the sums over the buckets, of which there may be thousands.
        let sum = |counts: &[u64]| vec![counts.iter().fold(0u64, |sum, count| sum.saturating_add(*count))];
        let mut report =
            result.map(|report| TaskReport { rows: sum(&report.rows), bytes: sum(&report.bytes), ..report })?;
        report.scanned_remote_bytes = report.scanned_remote_bytes.saturating_add(io.surplus_bytes());
        Ok(TaskResult { report, programs: io.program_report() })
    }
}
