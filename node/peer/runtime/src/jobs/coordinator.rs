//! Runs one job, from its query to its answer.
//!
//! [`shoal_job::Job`] decides; this actor reports events to it and performs its actions.
//!
//! ```text
//!   Queued ─▶ Planning ─┐
//!         └─▶ Adopting ─┴─▶ Running ─▶ Ended (until its record says so)
//! ```

mod build_warnings;
pub(super) mod confinement;
mod delivery;
mod ending;
mod fit_peers;
pub(crate) mod follower_link;
mod graph;
mod guest_losses;
mod interruption;
pub(crate) mod load;
mod locations;
mod needs;
mod order_flow;
mod permissions;
mod planning;
mod program_reports;
pub(crate) mod queue;
mod recording;
mod release;
mod run;
mod runners;
pub(crate) mod scan_homes;
mod serve_plan;
mod settlement;
mod stage_log;
pub(crate) mod standby;
mod stopping;
mod summary;
mod takeover;
mod task_placement;
mod tasks;
mod verification;

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use futures::channel::oneshot;
use ractor::{Actor, ActorProcessingErr, ActorRef, RpcReplyPort};
use shoal_cluster::common::background;
use shoal_cluster::common::fault_injection::InjectedBug;
use shoal_job::{Action, Event, Job, PinnedInputs};
use shoal_objects::gc::holds::Hold;
use shoal_objects::objects::unpublished::UnpublishedObject;
use shoal_ports::{CommitSearch, TaskHandle};
use shoal_types::{
    Error, FragmentId, JobDetails, JobEvent, JobGraph, JobPlan, JobSummary, JobWork, OutputId, PeerId, ProgramReport,
    Result, StageId, StageTraits,
};

use self::delivery::Delivery;
use self::permissions::Permissions;
use self::recording::RecordState;
use self::run::{AttemptOutcome, RunningAttempt};
use self::runners::Runners;
use self::settlement::Settlement;
use self::stage_log::StageLog;
use crate::capabilities::executors::Executor;
use crate::jobs::Jobs;
use crate::jobs::coordinator::follower_link::{FollowerHandle, FollowerId, FollowerReply};
use crate::jobs::coordinator::program_reports::TaskReports;
use crate::jobs::coordinator::takeover::SalvageByPeer;
use crate::jobs::record::stored_answer::StoredAnswer;
use crate::jobs::record::{JobEnding, JobProgress, JobRecord, RecordWriteOutcome, RecordWriter};
use crate::jobs::tables::Tables;
use crate::jobs::worker::waiters::SlotLoan;

/// The interval at which a coordinator looks at the clock, and the same while its job is queued.
const TICK: Duration = Duration::from_millis(100);
const QUEUED_TICK: Duration = Duration::from_secs(1);

pub(crate) enum CoordinatorMsg {
    /// The job has left the queue.
    Admitted,
    Planned(Result<(Arc<JobPlan>, Arc<Tables>)>),
    /// What the workers have of the recorded plan.
    Salvaged(Result<SalvageByPeer>),
    /// What the table's log says of a write that has failed.
    Settled(Result<CommitSearch>, Arc<Tables>),
    /// The members have changed.
    Members,
    Ended {
        output: OutputId,
        peer: PeerId,
        outcome: AttemptOutcome,
    },
    /// Whether this incarnation of a peer runs programs.
    RunsPrograms {
        peer: PeerId,
        incarnation: u64,
        answer: Result<bool>,
    },
    /// Whether a peer meets the needs of a program.
    Fitness(Box<fit_peers::FitnessReply>),
    Follow(FollowerHandle),
    Heard(FollowerId, FollowerReply),
    /// The answer is stored, or could not be.
    Stored(Result<StoredAnswer>),
    /// The statement that follows the last stage has failed.
    StatementFailed(Error),
    /// A state of the job is recorded, or could not be.
    Recorded {
        written: Result<RecordWriteOutcome>,
        is_last: bool,
    },
    /// The followers have waited long enough for the record of the job's end.
    RecordOverdue,
    /// This peer is about to stop, and waits until the sender is dropped.
    PeerStops(oneshot::Sender<()>),
    /// A standby has not taken a note.
    NoteLost(PeerId),
    Tick,
    Cancel,
    /// The key of the job is removed or has expired.
    KeyEnded(Error),
    Show(RpcReplyPort<JobDetails>),
    /// Like `Show`, for a listing.
    Brief(RpcReplyPort<JobSummary>),
    Graph(RpcReplyPort<JobGraph>),
}

/// The arguments of a coordinator.
pub(crate) struct CoordinatorArgs {
    pub(crate) jobs: Arc<Jobs>,
    /// Of a job that has not ended.
    pub(crate) record: JobRecord,
    /// `None` for a job that never gets a record.
    pub(crate) writer: Option<Arc<RecordWriter>>,
    pub(crate) origin: JobOrigin,
    /// The files of programs, which have no names.
    pub(crate) files: Vec<UnpublishedObject>,
}

/// How a job has come to its coordinator.
pub(crate) enum JobOrigin {
    Client,
    /// Its submission has failed after it was recorded, so it only ends with this error.
    FailedSubmission(Error),
    /// The planner of a query needs its answer, or a step of a view. Steps are too many to remember.
    Subquery {
        is_step: bool,
        runs_programs: bool,
    },
    /// With a `verdict`, the job fails with that.
    Takeover {
        predecessor: PeerId,
        verdict: Option<Error>,
    },
}

impl CoordinatorArgs {
    /// Whether the job may wait in the queue. One with a plan may not: others wait for it, or keep its outputs.
    /// Nor may one that a task waits for.
    pub(super) fn may_wait(&self) -> bool {
        matches!(self.record.progress, JobProgress::Planning { .. })
            && self.record.terms.waiter.is_none()
            && !matches!(self.origin, JobOrigin::Takeover { verdict: Some(_), .. } | JobOrigin::FailedSubmission(_))
    }
}

enum CoordinatorPhase {
    Queued,
    /// With the error of the last try, if that may pass.
    Planning(Option<Error>),
    Adopting,
    Running,
    Ended(Arc<JobEnding>),
}

pub(crate) struct Coordinator;

pub(crate) struct CoordinatorState {
    jobs: Arc<Jobs>,
    myself: ActorRef<CoordinatorMsg>,
    /// The job as it is recorded, or would be.
    record: JobRecord,
    work: Arc<JobWork>,
    origin: JobOrigin,
    title: String,
    phase: CoordinatorPhase,
    /// The step that runs beside the actor: planning, adopting, settling, or storing the answer.
    step: Option<TaskHandle>,
    /// Plans that this coordinator has made or adopted.
    plans: u32,
    planning_failures: u32,
    job: Option<Job>,
    /// Per stage, its fragment and the buckets of its outputs.
    stages: Vec<(FragmentId, bytes::Bytes, u32)>,
    /// Per stage, the key under which its homes are remembered.
    scan_keys: Vec<FragmentId>,
    confinement: Option<confinement::Confinement>,
    /// Per stage. The needs of its programs include those of the job.
    stage_traits: Vec<StageTraits>,
    /// The pins that the tasks of a stage share, and the fragment that holds them.
    shared_pins: BTreeMap<StageId, (Arc<PinnedInputs>, FragmentId)>,
    /// The peers that allow the job's programs, if it has any.
    permissions: Option<Permissions>,
    runners: Runners,
    fit_peers: fit_peers::FitPeers,
    program_reports: TaskReports,
    planning_report: ProgramReport,
    /// What the present plan was made with, if the engine has a weak reference to it. The engine holds the plan's
    /// snapshots of databases while this lives.
    planning: Option<Arc<dyn shoal_ports::Planning>>,
    /// Why and since when the job is to end early.
    interruption: Option<(Error, Duration)>,
    settlement: Settlement,
    delivery: Delivery,
    recording: RecordState,
    started: Duration,
    /// The job's age when this coordinator started.
    age_at_start: Duration,
    log: Vec<(u64, JobEvent)>,
    stage_log: StageLog,
    running: BTreeMap<OutputId, RunningAttempt>,
    /// To the other peers that run tasks of the present plan.
    order_flows: BTreeMap<PeerId, Arc<order_flow::OrderFlow>>,
    /// Peers that run tasks, or may.
    workers: BTreeMap<PeerId, Executor>,
    /// Until when each gets no tasks, and in which incarnation.
    excluded: BTreeMap<PeerId, (Duration, u64)>,
    /// When each was lost, and in which incarnation.
    presumed_dead: BTreeMap<PeerId, (Duration, u64)>,
    guest_losses: guest_losses::GuestLosses,
    locations: locations::Locations,
    load: load::LoadShare,
    verification: verification::Verification,
    /// The peers that may keep outputs of this job, or stand by for it.
    involved: BTreeSet<PeerId>,
    /// Keep the chunks that the job reads from being deleted.
    holds: Vec<Hold>,
    _files: Vec<UnpublishedObject>,
    _loan: Option<SlotLoan>,
    /// Reports changes of the members.
    watch: TaskHandle,
    /// Reports the end of the job's key.
    key_watch: Option<TaskHandle>,
    /// Dropping them lets this peer stop.
    stop_waiters: Vec<oneshot::Sender<()>>,
    /// Set once the actor is to stop: it handles no further message.
    has_quit: bool,
}

impl Actor for Coordinator {
    type Msg = CoordinatorMsg;
    type State = CoordinatorState;
    type Arguments = (CoordinatorArgs, Option<FollowerHandle>);

    async fn pre_start(
        &self,
        myself: ActorRef<Self::Msg>,
        (start, submitter): Self::Arguments,
    ) -> Result<CoordinatorState, ActorProcessingErr> {
        let CoordinatorArgs { jobs, record, writer, origin, files } = start;
        let work = record.work().cloned().ok_or_else(|| Error::bug("a coordinator for a job that has ended"))?;
        let now = jobs.ports.clock.now();
        let age_ms = if record.epoch == 0 { 0 } else { jobs.ports.clock.wall_ms().saturating_sub(record.submitted_ms) };
        let runs_programs =
            matches!(origin, JobOrigin::Subquery { runs_programs: true, .. }) || jobs.calls_programs(&work);
        let mut state = CoordinatorState {
            title: work.title(),
            phase: CoordinatorPhase::Queued,
            step: None,
            plans: 0,
            planning_failures: 0,
            job: None,
            stages: Vec::new(),
            scan_keys: Vec::new(),
            confinement: None,
            stage_traits: Vec::new(),
            shared_pins: BTreeMap::new(),
            permissions: runs_programs.then(Permissions::default),
            runners: Runners::of(&jobs, &work, record.epoch > 0),
            fit_peers: Default::default(),
            program_reports: TaskReports::default(),
            planning_report: ProgramReport::default(),
            planning: None,
            interruption: None,
            settlement: Settlement::default(),
            delivery: Delivery::new(record.is_durable, now),
            recording: RecordState::new(writer, record.is_durable || record.epoch > 0),
            started: now,
            age_at_start: Duration::from_millis(age_ms),
            log: Vec::new(),
            stage_log: StageLog::default(),
            running: BTreeMap::new(),
            order_flows: BTreeMap::new(),
            workers: BTreeMap::new(),
            excluded: BTreeMap::new(),
            presumed_dead: BTreeMap::new(),
            guest_losses: Default::default(),
            locations: Default::default(),
            load: load::LoadShare::new(&jobs.assigned_tasks),
            verification: Default::default(),
            involved: BTreeSet::new(),
            holds: Vec::new(),
            _files: files,
            _loan: record.terms.waiter.map(|waiter| jobs.runner.lend_slot(waiter, record.options.priority)),
            watch: jobs.watch_members(&myself),
            key_watch: jobs.watch_key(&record.caller, &origin, &myself),
            stop_waiters: Vec::new(),
            has_quit: false,
            jobs,
            myself,
            record,
            work,
            origin,
        };
        state.hold_program_files();
        state.update_standbys();
        if let JobOrigin::Takeover { predecessor: peer, .. } = state.origin {
            state.happened(JobEvent::PeerLost { peer, running: Vec::new(), outputs: Vec::new() });
        }
        if let Some(seat) = submitter {
            state.seat(seat);
        }
        state.tick_after(TICK);
        Ok(state)
    }

    async fn post_stop(&self, _: ActorRef<Self::Msg>, state: &mut CoordinatorState) -> Result<(), ActorProcessingErr> {
        state.watch.abort();
        if let Some(watch) = state.key_watch.take() {
            watch.abort();
        }
        state.abort_step();
        Ok(())
    }

    async fn handle(
        &self,
        _: ActorRef<Self::Msg>,
        message: Self::Msg,
        state: &mut CoordinatorState,
    ) -> Result<(), ActorProcessingErr> {
        if !state.has_quit {
            let actions = state.handle(message);
            state.perform(actions);
            state.publish_load();
            state.deliver_run();
            state.leave_queue_if_only_read();
            state.close_idle_flows();
        }
        Ok(())
    }
}

impl CoordinatorState {
    fn handle(&mut self, message: CoordinatorMsg) -> Vec<Action> {
        if let Some(job) = &mut self.job {
            job.set_time(self.jobs.ports.clock.now());
        }
        // A reply fails if its asker has gone, and then nobody needs it.
        match message {
            CoordinatorMsg::Show(reply) => _ = reply.send(self.details()),
            CoordinatorMsg::Brief(reply) => _ = reply.send(self.summary()),
            CoordinatorMsg::Graph(reply) => _ = reply.send(self.graph()),
            CoordinatorMsg::Follow(seat) => self.seat(seat),
            CoordinatorMsg::Recorded { written, is_last } => self.recorded(written, is_last),
            CoordinatorMsg::RecordOverdue => self.announce_end(),
            CoordinatorMsg::PeerStops(waiter) => return self.peer_stops(waiter),
            _ if matches!(self.phase, CoordinatorPhase::Ended(_)) => {}
            CoordinatorMsg::NoteLost(peer) => self.recording.note_lost(peer),
            CoordinatorMsg::Settled(search, tables) => return self.settled(search, tables),
            CoordinatorMsg::Admitted | CoordinatorMsg::Planned(_) | CoordinatorMsg::Salvaged(_)
                if self.settlement.has_begun() => {}
            CoordinatorMsg::Admitted => return self.admitted(),
            CoordinatorMsg::Planned(planned) => return self.planned(planned),
            CoordinatorMsg::Salvaged(salvaged) => return self.adopt(salvaged),
            CoordinatorMsg::Members => {
                self.update_standbys();
                return self.members(None);
            }
            CoordinatorMsg::RunsPrograms { peer, incarnation, answer } => {
                return self.permission(peer, incarnation, answer);
            }
            CoordinatorMsg::Fitness(reply) => return self.fitness_heard(*reply),
            CoordinatorMsg::Ended { output, peer, outcome } => return self.task_ended(output, peer, outcome),
            CoordinatorMsg::Heard(follower, reply) => return self.heard(follower, reply),
            CoordinatorMsg::Stored(stored) => return self.delivered(stored.map(Some)),
            CoordinatorMsg::StatementFailed(error) => return self.statement_failed(error),
            CoordinatorMsg::Tick => return self.tick(),
            CoordinatorMsg::Cancel => return self.interrupt(Error::Cancelled),
            CoordinatorMsg::KeyEnded(why) => return self.interrupt(why),
        }
        Vec::new()
    }

    fn perform(&mut self, actions: Vec<Action>) {
        for action in actions {
            if self.has_quit || matches!(self.phase, CoordinatorPhase::Ended(_)) {
                return;
            }
            match action {
                Action::Run { output, peer, inputs } => {
                    if let Err(error) = self.run(output, peer, inputs) {
                        return self.fail(error);
                    }
                }
                Action::Abort { output, .. } => {
                    let cancel = self.running.remove(&output);
                    self.cancel_attempts(cancel);
                }
                Action::Happened(event) => self.happened(event),
                Action::Answered(outputs) => self.answered(outputs),
                Action::Failed(error) if self.plan_again(&error) => return,
                Action::Failed(error) => return self.fail(error),
            }
        }
        for order in self.job.iter_mut().flat_map(Job::take_prefetch_orders) {
            self.jobs.runner.order_prefetch(order);
        }
    }

    fn tick(&mut self) -> Vec<Action> {
        self.tick_after(if matches!(self.phase, CoordinatorPhase::Queued) { QUEUED_TICK } else { TICK });
        if let Some(ms) = self.record.options.timeout_ms.filter(|ms| self.age() >= Duration::from_millis(*ms)) {
            let what = format!("the job has not ended within its timeout of {:?}", Duration::from_millis(ms));
            let hint = match self.work.as_rust() {
                Some(_) => "give it more time with Submission::timeout",
                None => "give it more time: --timeout of shoal sql, --job-timeout of shoal run",
            };
            self.interruption.get_or_insert((Error::invalid(what, hint), self.jobs.ports.clock.now()));
        }
        self.record_if_long();
        self.update_standbys_if_stale();
        let mut actions = self.end_if_interrupted();
        actions.extend(self.give_up_on_client());
        actions.extend(self.give_up_on_runners());
        actions.extend(self.review_runners());
        actions.extend(self.locate_if_changed());
        actions.extend(self.advance_ballots());
        actions.extend(self.review_needs());
        self.report_busy_peers();
        actions.extend(self.job.as_mut().map(Job::tick).unwrap_or_default());
        actions
    }

    fn tick_after(&self, delay: Duration) {
        let (sleep, myself) = (self.jobs.ports.clock.sleep(delay), self.myself.clone());
        self.jobs.spawn("job tick", async move {
            sleep.await;
            // If the actor has stopped, ticking ends.
            let _ = myself.cast(CoordinatorMsg::Tick);
        });
    }

    /// Reports an event to the scheduler, if the job has a plan.
    fn report(&mut self, event: Event) -> Vec<Action> {
        self.job.as_mut().map(|job| job.handle(event)).unwrap_or_default()
    }

    /// Runs a step beside the actor, in the place of the one before.
    fn begin_step(&mut self, name: &'static str, step: impl Future<Output = CoordinatorMsg> + Send + 'static) {
        self.abort_step();
        let myself = self.myself.clone();
        self.step = Some(self.jobs.spawn(name, async move {
            match background::catch_panic(step).await {
                Ok(message) => _ = myself.cast(message),
                // The supervisor ends the job, as after a panic of the actor itself.
                Err(error) => myself.stop(Some(error.to_string())),
            }
        }));
    }

    fn abort_step(&mut self) {
        if let Some(step) = self.step.take() {
            step.abort();
        }
    }

    fn cancel_attempts(&self, attempts: impl IntoIterator<Item = RunningAttempt>) {
        for attempt in attempts {
            match self.jobs.has_injected(InjectedBug::ForgetsToCancel) {
                true => std::mem::forget(attempt),
                false => attempt.cancel(),
            }
        }
    }

    /// The time since the job was submitted.
    fn age(&self) -> Duration {
        self.age_at_start + self.jobs.ports.clock.now().saturating_sub(self.started)
    }

    fn runs_programs(&self) -> bool {
        self.permissions.is_some()
    }
}

impl Jobs {
    /// Reports changes of the members for as long as the job lives.
    fn watch_members(self: &Arc<Self>, job: &ActorRef<CoordinatorMsg>) -> TaskHandle {
        let (watching, job) = (self.clone(), job.clone());
        let mut seen = self.members.version();
        self.spawn("job members", async move {
            loop {
                seen = watching.members.after(seen).await;
                if job.cast(CoordinatorMsg::Members).is_err() {
                    return;
                }
            }
        })
    }
}
