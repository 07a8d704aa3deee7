//! Runs one job, from its query to its answer.
//!
//! [`shoal_job::Job`] decides; this actor reports events to it and performs its
//! actions. A task lives as long as its flow: closing it cancels the task, and a peer
//! that dies closes it.

mod answer;
mod permissions;
mod release;
mod run;
mod task_placement;

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use futures::channel::mpsc::UnboundedSender;
use futures::channel::oneshot;
use ractor::{Actor, ActorProcessingErr, ActorRef, RpcReplyPort};
use shoal_cluster::common::fault_injection::InjectedBug;
use shoal_job::{Action, Event, Job, JobConfig};
use shoal_ports::TaskHandle;
use shoal_types::{
    Error, ErrorClass, Fingerprint, FragmentId, InputPin, JobEvent, JobId, JobPlan, JobState, JobSummary, OutputId,
    PeerId, ProgramInput, ProgramJob, ProgramOptions, Query, QuerySource, Result, StageId, TaskSpec,
};
use tokio::sync::mpsc::Sender;

use crate::jobs::answer::Update;
use crate::jobs::coordinator::answer::{Delivery, Sent};
use crate::jobs::coordinator::permissions::Permissions;
use crate::jobs::coordinator::task_placement::TaskPlacement;
use crate::jobs::executors::{self, Executor};
use crate::jobs::program_reports::TaskReports;
use crate::jobs::tables::{KeptCopies, Tables};
use crate::jobs::worker::{TaskResult, WorkerMsg};
use crate::jobs::{Jobs, Work};

/// How long an unreachable peer gets no tasks, unless it returns as a new incarnation.
const EXCLUDE_FOR: Duration = Duration::from_secs(2);

/// How often a query is planned if its data refutes the plan. Each plan knows more: few
/// queries need a third.
const PLANS_MAX: u32 = 32;

/// More than a task can have attempts under one plan.
const ATTEMPTS_PER_PLAN: u32 = 1_000;

pub(crate) enum CoordinatorMsg {
    Planned(Result<(JobPlan, Option<Arc<Tables>>)>),
    /// The members have changed.
    Members,
    Ended {
        output: OutputId,
        peer: PeerId,
        result: Result<TaskResult>,
    },
    /// Whether this incarnation of a peer runs programs.
    RunsPrograms {
        peer: PeerId,
        incarnation: u64,
        answer: Result<bool>,
    },
    /// The answer was sent to its reader, or could not be.
    Streamed(Result<()>, Sent),
    Cancel,
    Show(RpcReplyPort<JobSummary>),
}

/// The arguments of a coordinator.
pub(crate) struct Start {
    pub(crate) jobs: Arc<Jobs>,
    pub(crate) id: JobId,
    pub(crate) work: Work,
    pub(crate) events: UnboundedSender<Update>,
    pub(crate) frames: Sender<Result<Update>>,
}

pub(crate) struct Coordinator;

pub(crate) struct State {
    jobs: Arc<Jobs>,
    id: JobId,
    query: Query,
    /// What is planned in the place of the SQL of `query`.
    source: Option<QuerySource>,
    /// The programs that it runs, and the peers that allow them.
    program: Option<(Arc<ProgramJob>, Permissions)>,
    program_options: ProgramOptions,
    program_reports: TaskReports,
    title: String,
    /// Plans made so far; none where the plan was given.
    plans: u32,
    job: Option<Job>,
    fragments: Vec<(FragmentId, bytes::Bytes)>,
    buckets: Vec<u32>,
    events: UnboundedSender<Update>,
    frames: Sender<Result<Update>>,
    delivery: Delivery,
    /// Whether the reader may have part of the answer.
    is_answered: bool,
    submitted_ms: u64,
    started: Duration,
    elapsed: Option<Duration>,
    state: JobState,
    log: Vec<(u64, JobEvent)>,
    /// Dropping one cancels the attempt.
    running: BTreeMap<OutputId, oneshot::Sender<()>>,
    /// Peers that run tasks, or may.
    workers: BTreeMap<PeerId, Executor>,
    excluded: BTreeMap<PeerId, (Duration, u64)>,
    /// The peers that may keep outputs of this job.
    involved: BTreeSet<PeerId>,
    /// Reports changes of the members.
    watch: TaskHandle,
}

impl Actor for Coordinator {
    type Msg = CoordinatorMsg;
    type State = State;
    type Arguments = Start;

    async fn pre_start(&self, myself: ActorRef<Self::Msg>, start: Start) -> Result<State, ActorProcessingErr> {
        let Start { jobs, id, work, events, frames } = start;
        let (mut program_options, mut source) = (ProgramOptions::default(), None);
        let (title, query, planned, program) = match work {
            Work::Query(query) => (query.sql.clone(), query, None, None),
            Work::Source { source: given, query } => {
                source = Some(given);
                (query.sql.clone(), query, None, None)
            }
            Work::Plan(plan, query) => (plan.title.clone(), query, Some(plan), None),
            Work::Program(job, options) => {
                program_options = options;
                // What is learned of its tables is learned of this query.
                let sql = if let ProgramInput::Query(sql) = &job.input { sql.clone() } else { String::new() };
                let query = Query { task_memory_bytes: job.task_memory_bytes, ..Query::new(sql) };
                (job.title(), query, None, Some((job, Permissions::default())))
            }
        };
        let mut state = State {
            title,
            program,
            program_options,
            program_reports: TaskReports::default(),
            id,
            plans: 0,
            job: None,
            fragments: Vec::new(),
            buckets: Vec::new(),
            events,
            frames,
            delivery: Delivery::default(),
            is_answered: false,
            submitted_ms: jobs.ports.clock.wall_ms(),
            started: jobs.ports.clock.now(),
            elapsed: None,
            state: JobState::Planning,
            log: Vec::new(),
            running: BTreeMap::new(),
            workers: BTreeMap::new(),
            excluded: BTreeMap::new(),
            involved: BTreeSet::new(),
            watch: jobs.watch_members(&myself),
            query,
            source,
            jobs,
        };
        match planned {
            Some(plan) => myself.cast(CoordinatorMsg::Planned(Ok((plan, None))))?,
            None => state.plan(&myself),
        }
        Ok(state)
    }

    async fn post_stop(&self, _: ActorRef<Self::Msg>, state: &mut State) -> Result<(), ActorProcessingErr> {
        state.watch.abort();
        Ok(())
    }

    async fn handle(
        &self,
        myself: ActorRef<Self::Msg>,
        message: Self::Msg,
        state: &mut State,
    ) -> Result<(), ActorProcessingErr> {
        let actions = match message {
            CoordinatorMsg::Planned(Ok((plan, tables))) => {
                let kept = tables.as_ref().map(|tables| tables.kept()).unwrap_or_default();
                state.planned(&myself, plan, &kept)
            }
            CoordinatorMsg::Planned(Err(error)) => vec![Action::Failed(error)],
            CoordinatorMsg::Members => state.members(&myself),
            CoordinatorMsg::RunsPrograms { peer, incarnation, answer } => {
                state.permission(&myself, peer, incarnation, answer)
            }
            CoordinatorMsg::Ended { output, peer, result } => state.ended(&myself, output, peer, result),
            CoordinatorMsg::Streamed(result, sent) => state.streamed(&myself, result, sent),
            CoordinatorMsg::Cancel => match &mut state.job {
                _ if state.elapsed.is_some() => vec![],
                Some(job) => job.handle(Event::Cancel),
                None => vec![Action::Failed(Error::Cancelled)],
            },
            CoordinatorMsg::Show(reply) => {
                let _ = reply.send(state.summary());
                vec![]
            }
        };
        state.perform(&myself, actions);
        Ok(())
    }
}

impl State {
    fn plan(&mut self, myself: &ActorRef<CoordinatorMsg>) {
        self.plans += 1;
        let (jobs, query, myself) = (self.jobs.clone(), self.query.clone(), myself.clone());
        let program = self.program.as_ref().map(|(job, _)| (job.clone(), self.program_options.clone()));
        let source = self.source.clone();
        self.jobs.spawn("plan", async move {
            let tables = Arc::new(Tables::of(&jobs, query.clone()));
            let compute = &jobs.ports.compute;
            let plan = match (program, source) {
                (Some((program, options)), _) => compute.plan_program_with(program, options, tables.clone()).await,
                (None, Some(source)) => compute.plan_source(source, query.task_memory_bytes, tables.clone()).await,
                (None, None) => compute.plan(query, tables.clone()).await,
            };
            let _ = myself.cast(CoordinatorMsg::Planned(plan.map(|plan| (plan, Some(tables)))));
        });
    }

    /// Plans the query again if its data refuted the plan and the engine can make a
    /// better one. Returns whether it did.
    fn plan_again(&mut self, myself: &ActorRef<CoordinatorMsg>, failure: &Error) -> bool {
        let may = self.elapsed.is_none() && !self.is_answered && (1..PLANS_MAX).contains(&self.plans);
        let compute = &self.jobs.ports.compute;
        let learn = || match &self.source {
            Some(source) => compute.learn_source(source, failure),
            None => compute.learn(&self.query, failure),
        };
        if !may || !learn() {
            return false;
        }
        tracing::debug!(job = %self.id, %failure, "planning the query again");
        // Tasks on other peers are cancelled, and outputs go with the job.
        self.cancel_running();
        self.jobs.ports.compute.forget(self.id);
        self.job = None;
        self.workers.clear();
        self.state = JobState::Planning;
        self.plan(myself);
        true
    }

    fn planned(&mut self, myself: &ActorRef<CoordinatorMsg>, plan: JobPlan, kept: &KeptCopies) -> Vec<Action> {
        let jobs = self.jobs.clone();
        let layout = jobs.layout();
        let program_peers = self.program.as_ref().map(|_| jobs.program_peers.in_turn(self.id)).unwrap_or_default();
        let placement =
            TaskPlacement { plan: &plan, layout: layout.as_deref(), kept, program_peers, coordinator: jobs.me };
        let preferred = |stage, partition| placement.preferred_peers(stage, partition);
        let first_attempt = self.plans.saturating_sub(1) * ATTEMPTS_PER_PLAN;
        let config = JobConfig { first_attempt, ..JobConfig::default() };
        let job = match Job::new(self.id, &plan, config, preferred) {
            Ok(job) => job,
            Err(error) => return vec![Action::Failed(Error::bug(format!("a plan that cannot be run: {}", error.0)))],
        };
        if self.source.is_some() {
            self.title.clone_from(&plan.title);
        }
        let tasks = plan.stages.iter().map(|stage| stage.partitions).sum();
        self.fragments =
            plan.stages.iter().map(|stage| (FragmentId::of(&stage.fragment), stage.fragment.clone())).collect();
        self.buckets = plan.stages.iter().map(|stage| stage.buckets).collect();
        let scanned = plan.stages.iter().flat_map(|stage| stage.chunks.iter().flatten().copied()).collect();
        let hold = self.jobs.gc.holds.hold(scanned);
        self.jobs.planned(self.id, self.fragments.iter().cloned().collect(), hold);
        self.job = Some(job);
        self.state = JobState::Running;
        self.happened(JobEvent::Planned { stages: plan.stages.len() as u32, tasks });
        self.members(myself)
    }

    /// Updates the peers that can run tasks.
    fn members(&mut self, myself: &ActorRef<CoordinatorMsg>) -> Vec<Action> {
        let Some(job) = &mut self.job else {
            return vec![];
        };
        let (jobs, now) = (&self.jobs, self.jobs.ports.clock.now());
        let ours = jobs.info();
        let mut present: BTreeMap<PeerId, Executor> = BTreeMap::new();
        present.insert(ours.id, Executor::of(&ours));
        jobs.members.look(|table| {
            // Another build might compute other bits.
            let infos = table.live().filter_map(|(peer, entry)| entry.info.as_ref().map(|info| (peer, info)));
            let same_build = infos.filter(|(_, info)| info.version == ours.version);
            present.extend(same_build.map(|(peer, info)| (peer, Executor::of(info))));
        });
        let excluded = &self.excluded;
        present.retain(|peer, worker| {
            excluded.get(peer).is_none_or(|(until, bad)| *until <= now || *bad != worker.incarnation)
        });
        if let Some((_, permissions)) = &mut self.program {
            for (peer, incarnation) in
                permissions.keep_allowed(&mut present, |peer, incarnation| jobs.program_peers.known(peer, incarnation))
            {
                jobs.ask_for_permission(peer, incarnation, myself);
            }
            if permissions.are_refused() {
                return vec![Action::Failed(permissions::refused())];
            }
        }
        executors::spare_leaving(&mut present);
        let mut actions = Vec::new();
        let lost: Vec<PeerId> = self
            .workers
            .iter()
            .filter(|(peer, before)| present.get(peer).is_none_or(|now| now.incarnation != before.incarnation))
            .map(|(peer, _)| *peer)
            .collect();
        for peer in lost {
            self.workers.remove(&peer);
            actions.extend(job.handle(Event::PeerLost { peer }));
        }
        let workers = &mut self.workers;
        let new = present.into_iter().filter(|(peer, worker)| workers.insert(*peer, *worker) != Some(*worker));
        let slots: BTreeMap<PeerId, u32> = new.map(|(peer, worker)| (peer, worker.slots)).collect();
        if !slots.is_empty() {
            actions.extend(job.handle(Event::PeersUp { slots }));
        }
        if !self.excluded.is_empty() {
            self.excluded.retain(|_, (until, _)| *until > now);
            let (jobs, myself) = (self.jobs.clone(), myself.clone());
            self.jobs.spawn("job distrust", async move {
                jobs.ports.clock.sleep(EXCLUDE_FOR).await;
                let _ = myself.cast(CoordinatorMsg::Members);
            });
        }
        actions
    }

    fn ended(
        &mut self,
        myself: &ActorRef<CoordinatorMsg>,
        output: OutputId,
        peer: PeerId,
        result: Result<TaskResult>,
    ) -> Vec<Action> {
        self.running.remove(&output);
        let Some(job) = &mut self.job else {
            return vec![];
        };
        match result {
            Ok(TaskResult { report, programs }) => {
                let actions = job.handle(Event::Finished { output, peer, report });
                // The late result of an attempt that was given up is not accepted.
                if actions.iter().any(|action| matches!(action, Action::Happened(JobEvent::Finished { .. }))) {
                    self.program_reports.record(output, programs.map(|report| *report).unwrap_or_default());
                }
                actions
            }
            Err(Error::Unreachable { peer: gone, .. }) if gone == peer => {
                // All that it ran and held is gone with it.
                if let Some(worker) = self.workers.get(&peer) {
                    let until = self.jobs.ports.clock.now() + EXCLUDE_FOR;
                    self.excluded.insert(peer, (until, worker.incarnation));
                }
                self.members(myself)
            }
            Err(error) => job.handle(Event::Failed { output, peer, error }),
        }
    }

    fn streamed(&mut self, myself: &ActorRef<CoordinatorMsg>, result: Result<()>, sent: Sent) -> Vec<Action> {
        let newer_outputs = self.delivery.stream_ended(sent);
        match result {
            Ok(()) => {
                self.end(myself, JobState::Done);
                vec![]
            }
            Err(Error::OutputLost { output, .. }) => match &mut self.job {
                Some(job) => {
                    let actions = job.handle(Event::AnswerLost { output });
                    actions.into_iter().chain(newer_outputs.map(Action::Answered)).collect()
                }
                None => vec![],
            },
            Err(error) => vec![Action::Failed(error)],
        }
    }

    fn perform(&mut self, myself: &ActorRef<CoordinatorMsg>, actions: Vec<Action>) {
        for action in actions {
            match action {
                Action::Run { output, peer, inputs } => self.run(myself, output, peer, inputs),
                Action::Abort { output, .. } => {
                    let cancel = self.running.remove(&output);
                    if self.jobs.has_injected(InjectedBug::ForgetsToCancel) {
                        std::mem::forget(cancel);
                    }
                }
                Action::Happened(event) => self.happened(event),
                Action::Answered(pins) => self.answer(myself, pins),
                Action::Failed(Error::Cancelled) => self.end(myself, JobState::Cancelled),
                Action::Failed(error) if self.plan_again(myself, &error) => {}
                Action::Failed(error) => self.end(myself, JobState::Failed(error)),
            }
        }
    }

    fn run(&mut self, myself: &ActorRef<CoordinatorMsg>, output: OutputId, peer: PeerId, inputs: Vec<Vec<InputPin>>) {
        let stage = output.task.stage.0 as usize;
        let (Some((fragment, bytes)), Some(buckets)) = (self.fragments.get(stage).cloned(), self.buckets.get(stage))
        else {
            return;
        };
        let spec = TaskSpec {
            output,
            coordinator: self.jobs.me,
            fragment,
            buckets: *buckets,
            inputs,
            memory_bytes: self.query.task_memory_bytes,
        };
        self.involved.insert(peer);
        let (cancel, cancelled) = oneshot::channel();
        self.running.insert(output, cancel);
        let (jobs, myself) = (self.jobs.clone(), myself.clone());
        let runs_programs = self.program.is_some();
        self.jobs.spawn("task run", async move {
            if let Some(result) = jobs.run_task_at(peer, spec, bytes, runs_programs, cancelled).await {
                let _ = myself.cast(CoordinatorMsg::Ended { output, peer, result });
            }
        });
    }

    fn answer(&mut self, myself: &ActorRef<CoordinatorMsg>, pins: Vec<InputPin>) {
        let Some((pins, sent)) = self.delivery.start_stream(pins) else { return };
        let (jobs, frames, myself) = (self.jobs.clone(), self.frames.clone(), myself.clone());
        self.is_answered = true;
        let runs_programs = self.program.is_some();
        self.jobs.spawn("answer", async move {
            let (result, sent) = jobs.stream_answer(pins, frames, sent, runs_programs).await;
            let _ = myself.cast(CoordinatorMsg::Streamed(result, sent));
        });
    }

    fn happened(&mut self, event: JobEvent) {
        match &event {
            JobEvent::PeerLost { peer, running, outputs } => {
                tracing::warn!(job = %self.id, peer = %peer.short(), running = running.len(), outputs = outputs.len(), "a peer of the job was lost");
            }
            // The query is planned again; its reader need not know.
            JobEvent::AttemptFailed { error: Error::WrongGuess { .. }, .. } => return,
            // An error in the query is reported to the client.
            JobEvent::AttemptFailed { output, peer, error } if error.class() == ErrorClass::User => {
                tracing::debug!(job = %self.id, %output, peer = %peer.short(), %error, "a task attempt failed");
            }
            JobEvent::AttemptFailed { output, peer, error } => {
                tracing::warn!(job = %self.id, %output, peer = %peer.short(), %error, "a task attempt failed");
            }
            JobEvent::Planned { .. }
            | JobEvent::Started { .. }
            | JobEvent::Finished { .. }
            | JobEvent::Ended { .. } => {}
        }
        let at = self.jobs.ports.clock.wall_ms();
        if self.log.len() < JobSummary::EVENTS_MAX {
            self.log.push((at, event.clone()));
        }
        // There may be no reader.
        let _ = self.events.unbounded_send(Update::Event(at, event));
    }

    /// Ends the job: reports the result to its reader, and releases its outputs
    /// everywhere.
    fn end(&mut self, myself: &ActorRef<CoordinatorMsg>, state: JobState) {
        if self.elapsed.is_some() {
            return;
        }
        self.elapsed = Some(self.jobs.ports.clock.now().saturating_sub(self.started));
        // For a part of a query, the planner of the whole query learns from the
        // failure.
        let last = match state.clone() {
            JobState::Failed(error) if self.plans == 0 => Some(error),
            JobState::Failed(error) => Some(error.for_users()),
            JobState::Cancelled => Some(Error::Cancelled),
            JobState::Done | JobState::Running | JobState::Planning => None,
        };
        self.state = match state {
            JobState::Failed(error) => JobState::Failed(error.for_users()),
            other => other,
        };
        self.happened(JobEvent::Ended { state: self.state.clone() });
        self.cancel_running();
        let summary = self.summary();
        self.jobs.meters.job_ended(&summary);
        self.jobs.finished(summary.clone(), self.program_reports.total());
        let last = last.map_or_else(|| Ok(Update::Summary(Box::new(summary))), Err);
        let frames = self.frames.clone();
        self.jobs.spawn("job end", async move {
            // The reader may be gone.
            let _ = frames.send(last).await;
        });
        let forgets = self.jobs.has_injected(InjectedBug::ForgetsToCancel);
        for peer in std::mem::take(&mut self.involved).into_iter().filter(|_| !forgets) {
            if peer == self.jobs.me {
                self.jobs.actor.cast(WorkerMsg::Release(self.id));
                continue;
            }
            let (jobs, job) = (self.jobs.clone(), self.id);
            self.jobs.spawn("job release", async move { jobs.release_at(peer, job).await });
        }
        myself.stop(None);
    }

    fn cancel_running(&mut self) {
        let running = std::mem::take(&mut self.running);
        if self.jobs.has_injected(InjectedBug::ForgetsToCancel) {
            std::mem::forget(running);
        }
    }

    fn summary(&self) -> JobSummary {
        let mut summary = JobSummary {
            id: self.id,
            coordinator: self.jobs.me,
            title: self.title.clone(),
            state: self.state.clone(),
            submitted_ms: self.submitted_ms,
            elapsed_ms: self
                .elapsed
                .unwrap_or_else(|| self.jobs.ports.clock.now().saturating_sub(self.started))
                .as_millis() as u64,
            stages: Vec::new(),
            fingerprint: None,
            scanned_local_bytes: 0,
            scanned_remote_bytes: 0,
            fetched_bytes: 0,
            events: self.log.clone(),
        };
        if let Some(job) = &self.job {
            summary.stages = job.progress();
            let last = StageId((summary.stages.len() as u32).saturating_sub(1));
            let mut fingerprint = Fingerprint::default();
            for (stage, report) in job.reports() {
                // These numbers come from other peers: an overflow is no reason to
                // fail.
                for (sum, more) in [
                    (&mut summary.scanned_local_bytes, report.scanned_local_bytes),
                    (&mut summary.scanned_remote_bytes, report.scanned_remote_bytes),
                    (&mut summary.fetched_bytes, report.fetched_bytes),
                ] {
                    *sum = sum.saturating_add(more);
                }
                if stage == last {
                    fingerprint = fingerprint.and(report.fingerprint);
                }
            }
            summary.fingerprint = (self.state == JobState::Done).then_some(fingerprint);
        }
        summary
    }
}

impl Jobs {
    /// Reports changes of the members for as long as the job lives.
    fn watch_members(self: &Arc<Self>, job: &ActorRef<CoordinatorMsg>) -> TaskHandle {
        let (watching, job) = (self.clone(), job.clone());
        self.spawn("job members", async move {
            let mut seen = watching.members.version();
            loop {
                seen = watching.members.after(seen).await;
                if job.cast(CoordinatorMsg::Members).is_err() {
                    return;
                }
            }
        })
    }
}
