//! Runs tasks for coordinators on all peers, including this one.

pub(crate) mod io;
mod slots;

use std::collections::VecDeque;
use std::future::Future;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use futures::channel::oneshot;
use futures::future::{Either, select};
use ractor::{Actor, ActorProcessingErr, ActorRef};
use shoal_cluster::common::fault_injection::InjectedBug;
use shoal_cluster::common::rpc;
use shoal_ports::{Flow, FlowWriter};
use shoal_types::{Error, JobId, PeerId, ProgramReport, Request, Response, Result, TaskReport, TaskSpec, wire};

use crate::jobs::Jobs;
use crate::jobs::output_retention::{CoordinatorReply, RetainedOutputs, RetentionDecision};
use crate::jobs::plan_cache::PlanCache;
use crate::jobs::worker::io::Io;
use crate::jobs::worker::slots::{Slot, Slots};

/// Released jobs that are remembered, so that their late tasks are refused.
const RELEASED_MAX: usize = 1_024;

/// The interval at which coordinators of idle jobs are asked.
const LOOK: Duration = Duration::from_secs(1);

pub(crate) enum WorkerMsg {
    /// A coordinator's task; the report goes back on the flow, and its end cancels the task.
    Run { from: PeerId, spec: TaskSpec, flow: Flow },
    /// A task of a job coordinated here. Dropping the receiver cancels it.
    RunHere { spec: TaskSpec, fragment: Bytes, report: oneshot::Sender<Result<TaskResult>> },
    /// A task has ended, and its slot is free.
    Ended(Slot),
    /// Time to ask the coordinators of idle jobs.
    Look,
    /// The reply about a job.
    Heard(JobId, CoordinatorReply),
    /// A job is over: its tasks and outputs are dropped.
    Release(JobId),
}

/// What a finished task tells its coordinator.
pub(crate) struct TaskResult {
    pub(crate) report: TaskReport,
    /// What its programs have reported, unless that is nothing.
    pub(crate) programs: Option<Box<ProgramReport>>,
}

enum Waiting {
    There { from: PeerId, spec: TaskSpec, flow: Flow },
    Here { spec: TaskSpec, fragment: Bytes, report: oneshot::Sender<Result<TaskResult>> },
}

impl Waiting {
    fn spec(&self) -> &TaskSpec {
        match self {
            Self::There { spec, .. } | Self::Here { spec, .. } => spec,
        }
    }

    fn job(&self) -> JobId {
        self.spec().output.task.job
    }
}

pub(crate) struct Worker;

pub(crate) struct State {
    jobs: Arc<Jobs>,
    fragments: Arc<PlanCache>,
    running: Slots,
    waiting: VecDeque<Waiting>,
    released: VecDeque<JobId>,
    kept: RetainedOutputs,
    /// Whether the next `Look` is scheduled.
    looks: bool,
}

impl Actor for Worker {
    type Msg = WorkerMsg;
    type State = State;
    type Arguments = State;

    async fn pre_start(&self, _: ActorRef<Self::Msg>, state: State) -> Result<State, ActorProcessingErr> {
        Ok(state)
    }

    async fn handle(
        &self,
        myself: ActorRef<Self::Msg>,
        message: Self::Msg,
        state: &mut State,
    ) -> Result<(), ActorProcessingErr> {
        match message {
            WorkerMsg::Run { from, spec, flow } => state.admit(Waiting::There { from, spec, flow }),
            WorkerMsg::RunHere { spec, fragment, report } => state.admit(Waiting::Here { spec, fragment, report }),
            WorkerMsg::Ended(slot) => {
                if let Some(job) = state.running.free(slot) {
                    state.kept.ended(job, state.jobs.ports.clock.now());
                }
            }
            WorkerMsg::Look => {
                state.looks = false;
                state.ask_after(&myself);
            }
            WorkerMsg::Heard(job, word) => match state.kept.heard(job, word, state.jobs.ports.clock.now()) {
                RetentionDecision::Keep => {}
                RetentionDecision::Release => {
                    tracing::info!(%job, "released a job that is over");
                    state.release(job);
                }
                RetentionDecision::Forget => {
                    tracing::info!(%job, "dropped the outputs of a job whose coordinator is gone");
                    state.jobs.ports.compute.forget(job);
                    state.jobs.stored.forget(job);
                    state.kept.released(job);
                }
            },
            WorkerMsg::Release(job) => state.release(job),
        }
        state.look_later(&myself);
        while state.running.taken() < state.jobs.config.info.slots.max(1) as usize {
            let Some(next) = state.waiting.pop_front() else {
                break;
            };
            state.start(&myself, next);
        }
        state.jobs.running_tasks.set(state.running.taken());
        state.jobs.waiting_tasks.set(state.waiting.len());
        Ok(())
    }
}

impl State {
    pub(crate) fn new(jobs: &Arc<Jobs>) -> Self {
        Self {
            jobs: jobs.clone(),
            fragments: Arc::default(),
            running: Slots::default(),
            waiting: VecDeque::new(),
            released: VecDeque::new(),
            kept: RetainedOutputs::default(),
            looks: false,
        }
    }

    fn release(&mut self, job: JobId) {
        // The end of a task's flow would stop it too, but arrives behind all bytes that
        // are on their way here.
        self.waiting.retain(|task| task.job() != job);
        self.running.cancel(job);
        self.jobs.ports.compute.release(job);
        self.jobs.stored.release(job);
        self.kept.released(job);
        if self.released.contains(&job) {
            return;
        }
        if self.released.len() >= RELEASED_MAX {
            self.released.pop_front();
        }
        self.released.push_back(job);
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
                let word = match jobs.call(coordinator, Request::IsJobRunning { job }).await {
                    Ok(Response::Runs(true)) => CoordinatorReply::Runs,
                    Ok(_) => CoordinatorReply::Over,
                    Err(_) => CoordinatorReply::None { is_live: jobs.is_live(coordinator) },
                };
                let _ = myself.cast(WorkerMsg::Heard(job, word));
            });
        }
    }

    fn admit(&mut self, task: Waiting) {
        let (job, coordinator) = (task.job(), task.spec().coordinator);
        let jobs = &self.jobs;
        let is_full = self.waiting.len() >= jobs.config.bounds.waiting_tasks;
        let refusal = if self.released.contains(&job) && !jobs.has_injected(InjectedBug::RunsReleasedTasks) {
            Error::Cancelled
        } else if is_full && !jobs.has_injected(InjectedBug::UnboundedQueue) {
            Error::Busy { peer: self.jobs.me, retry_after_ms: 500 }
        } else {
            if !jobs.has_injected(InjectedBug::RunsReleasedTasks) {
                self.kept.began(job, coordinator, jobs.ports.clock.now());
            }
            self.waiting.push_back(task);
            return;
        };
        match task {
            Waiting::There { flow, .. } => {
                let jobs = self.jobs.clone();
                self.jobs.spawn("task refusal", async move {
                    let Flow { writer, reader } = flow;
                    // The coordinator may be gone already.
                    let _ = rpc::send_error(writer, refusal).await;
                    jobs.drain(reader).await;
                });
            }
            Waiting::Here { report, .. } => {
                let _ = report.send(Err(refusal));
            }
        }
    }

    fn start(&mut self, myself: &ActorRef<WorkerMsg>, task: Waiting) {
        let (jobs, fragments, myself) = (self.jobs.clone(), self.fragments.clone(), myself.clone());
        let (slot, cancelled) = self.running.take(task.job());
        self.jobs.spawn("task", async move {
            let work = async {
                match task {
                    Waiting::There { from, spec, flow } => jobs.run_task_from(&fragments, from, spec, flow).await,
                    Waiting::Here { spec, fragment, report } => jobs.run_task_here(spec, fragment, report).await,
                }
            };
            unless(cancelled, work).await;
            let _ = myself.cast(WorkerMsg::Ended(slot));
        });
    }
}

/// Runs `work` until it is cancelled.
async fn unless(cancelled: oneshot::Receiver<()>, work: impl Future<Output = ()>) {
    let work = std::pin::pin!(work);
    if let Either::Right(_) = select(work, cancelled).await {
        tracing::debug!("task stopped: its job is over");
    }
}

impl Jobs {
    async fn run_task(self: &Arc<Self>, spec: TaskSpec, fragment: Bytes) -> Result<TaskResult> {
        let output = spec.output;
        tracing::debug!(%output, job = %output.task.job, "runs a task");
        let io = Arc::new(Io::new(self.clone()));
        let result = self.ports.compute.run(spec, fragment, io.clone()).await;
        if let Err(error) = &result {
            tracing::info!(%output, job = %output.task.job, %error, "a task failed");
        }
        Ok(TaskResult { report: result?, programs: io.program_report() })
    }

    async fn run_task_here(
        self: &Arc<Self>,
        spec: TaskSpec,
        fragment: Bytes,
        mut report: oneshot::Sender<Result<TaskResult>>,
    ) {
        let work = std::pin::pin!(self.run_task(spec, fragment));
        let gone = std::pin::pin!(std::future::poll_fn(|cx| report.poll_canceled(cx)));
        if let Either::Left((result, _)) = select(work, gone).await {
            let _ = report.send(result);
        }
    }

    async fn run_task_from(self: &Arc<Self>, fragments: &PlanCache, from: PeerId, spec: TaskSpec, flow: Flow) {
        let Flow { writer, mut reader } = flow;
        let work = std::pin::pin!(async {
            if spec.coordinator != from {
                return Err(Error::BadFrame { what: "a task in another coordinator's name".into() });
            }
            let fragment = fragments.get(self, &spec).await?;
            self.run_task(spec, fragment).await
        });
        // The coordinator sends nothing more: an end or a reset cancels the task.
        let report = match select(work, reader.next()).await {
            Either::Left((report, _)) => report,
            Either::Right(_) => {
                tracing::debug!("a task was cancelled");
                return;
            }
        };
        match tell(writer, report).await {
            Ok(()) => self.drain(reader).await,
            Err(error) => tracing::debug!(%error, "the coordinator did not take a task report"),
        }
    }
}

async fn tell(mut writer: Box<dyn FlowWriter>, result: Result<TaskResult>) -> Result<()> {
    writer.send(wire::encode(&result.as_ref().map(|result| &result.report))?).await?;
    if let Ok(TaskResult { programs: Some(programs), .. }) = &result {
        writer.send(wire::encode(programs)?).await?;
    }
    writer.finish().await
}
