//! Runs jobs: those that this peer coordinates or stands by for, and its tasks for all coordinators.
//!
//! Each part imports only from those above it in this list (`tests/layering.rs`):
//!
//! ```text
//! answer        what a client receives
//! tables        finds the files that a job reads, and publishes those that it writes
//! record        what is stored of a job
//! exchange      moves plans and outputs between peers
//! worker        runs tasks in this peer's slots
//! coordinator   runs one job, or takes it over
//! submission    starts, finds and follows jobs for clients
//! retention     removes the records, packages and tables that have expired
//! ```
//!
//! [`JobFiles`], [`Records`], [`Exchange`] and [`TaskRunner`] own the state of their parts, and know nothing of
//! coordinators. [`Jobs`] holds them, and owns the table of the jobs that are coordinated here.

pub(crate) mod answer;
pub(crate) mod coordinator;
mod engine_flow;
pub(crate) mod exchange;
mod link_rates;
pub(crate) mod record;
pub(crate) mod retention;
pub(crate) mod submission;
pub(crate) mod tables;
pub(crate) mod worker;

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::ops::Deref;
use std::sync::atomic::Ordering::Relaxed;
use std::sync::atomic::{AtomicBool, AtomicU64};
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use bytes::Bytes;
use parking_lot::Mutex;
use ractor::{ActorCell, ActorId, ActorRef, ActorRuntime, call};
use shoal_budget::{Account, Charge, Purpose};
use shoal_cluster::common::gauge::Gauge;
use shoal_cluster::common::node::Node;
use shoal_cluster::common::subscriber::Subscriber;
use shoal_job::Relay;
use shoal_objects::chunks::Chunks;
use shoal_objects::gc::Gc;
use shoal_objects::metadata::Metadata;
use shoal_objects::objects::Objects;
use shoal_types::{
    Error, FragmentId, JobDetails, JobId, JobStanding, JobSummary, JobWork, KeyLabel, OutputId, PeerId, ProgramInput,
    ProgramReport, Result,
};
use tokio::sync::Semaphore;

use crate::capabilities::KnownCapabilities;
use crate::jobs::answer::reading::READ_AHEAD_ANSWERS_MAX;
use crate::jobs::coordinator::follower_link::FollowerHandle;
use crate::jobs::coordinator::load::AssignedTasks;
use crate::jobs::coordinator::queue::{JobQueue, QUEUED_JOBS_MAX};
use crate::jobs::coordinator::scan_homes::RecentScans;
use crate::jobs::coordinator::standby::Standbys;
use crate::jobs::coordinator::{Coordinator, CoordinatorArgs, CoordinatorMsg};
use crate::jobs::exchange::Exchange;
use crate::jobs::record::{JobEnding, JobRecord, Records, is_expired};
use crate::jobs::submission::shipping::OwnShipment;
use crate::jobs::submission::steps::LiveStores;
use crate::jobs::tables::output::{JobFiles, StoredOutputs};
use crate::jobs::worker::slots::express_slots;
use crate::jobs::worker::{TaskRunner, WorkerMsg};
use crate::keys::Keys;
use crate::remote::RemoteBlocks;
use crate::result_cache::answers::{Claim, KeptAnswers};
use crate::result_cache::results::KeptResults;

/// How often a long-lived flow checks that its other end is alive.
const LIVENESS_INTERVAL: Duration = Duration::from_secs(1);

/// A job that has a coordinator here.
struct RunningJob {
    actor: ActorRef<CoordinatorMsg>,
    fragments: BTreeMap<FragmentId, (Bytes, Relay)>,
    key: Option<KeyLabel>,
    /// Set if a keeper waits for the answer of the present plan.
    claim: Option<Claim>,
    /// The memory of a detached job's request. That of another job is charged to its connection.
    _charge: Option<Charge>,
}

#[derive(Default)]
struct JobTable {
    /// Jobs whose record is being written before their coordinator starts.
    starting: BTreeSet<JobId>,
    running: BTreeMap<JobId, RunningJob>,
    queue: JobQueue,
    finished: VecDeque<Arc<JobEnding>>,
}

/// The bytes of a job's request that its coordinator keeps, as far as they can be many.
fn request_bytes(record: &JobRecord) -> usize {
    match record.work().map(Arc::as_ref) {
        Some(JobWork::Query(query)) => query.sql.len(),
        Some(JobWork::Source { source, query }) => source.bytes.len() + query.sql.len(),
        Some(JobWork::Rust(job)) => job.request.len() + job.title.len(),
        Some(JobWork::Program(job)) => match &job.input {
            ProgramInput::Lines(texts) | ProgramInput::Objects(texts) | ProgramInput::Each(texts) => {
                texts.iter().map(|text| size_of_val(text) + text.len()).sum()
            }
            ProgramInput::Query(sql) => sql.len(),
            ProgramInput::Batches(bytes) => bytes.len(),
        },
        None => 0,
    }
}

/// A copy for a listing, which is asked for often: events are most of a summary.
fn without_events(job: &JobSummary) -> JobSummary {
    JobSummary {
        id: job.id,
        coordinator: job.coordinator,
        title: job.title.clone(),
        state: job.state.clone(),
        submitted_ms: job.submitted_ms,
        elapsed_ms: job.elapsed_ms,
        stages: job.stages.clone(),
        fingerprint: job.fingerprint,
        scanned_local_bytes: job.scanned_local_bytes,
        scanned_remote_bytes: job.scanned_remote_bytes,
        fetched_bytes: job.fetched_bytes,
        counters: job.counters.clone(),
        events: Vec::new(),
    }
}

/// Coordinates the jobs of this peer's clients, and those that it has taken over.
pub(crate) struct Jobs {
    pub(crate) node: Arc<Node>,
    metadata: Arc<Metadata>,
    chunks: Arc<Chunks>,
    gc: Arc<Gc>,
    objects: Arc<Objects>,
    pub(crate) keys: Arc<Keys>,
    pub(crate) capabilities: Arc<KnownCapabilities>,
    pub(crate) remote_blocks: Arc<RemoteBlocks>,
    kept_answers: Arc<KeptAnswers>,
    kept_results: Arc<KeptResults>,
    pub(crate) records: Arc<Records>,
    pub(crate) files: Arc<JobFiles>,
    pub(crate) exchange: Arc<Exchange>,
    pub(crate) runner: Arc<TaskRunner>,
    /// Supervises the coordinators.
    supervisor: OnceLock<ActorCell>,
    live_stores: OnceLock<LiveStores>,
    inner: Mutex<JobTable>,
    standbys: Standbys,
    own_shipment: OnceLock<OwnShipment>,
    recent_scans: RecentScans,
    recent_workloads: coordinator::confinement::RecentWorkloads,
    link_rates: link_rates::LinkRates,
    assigned_tasks: AssignedTasks,
    read_ahead_answers: Arc<Semaphore>,
    is_stopping: AtomicBool,
    numbers: AtomicU64,
    /// Hears of each job that has ended here.
    pub(crate) ended: Subscriber<JobId>,
}

/// The services that [`Jobs`] uses.
pub(crate) struct JobServices<'a> {
    pub(crate) metadata: &'a Arc<Metadata>,
    pub(crate) gc: &'a Arc<Gc>,
    pub(crate) chunks: &'a Arc<Chunks>,
    pub(crate) objects: &'a Arc<Objects>,
    pub(crate) keys: &'a Arc<Keys>,
    pub(crate) capabilities: &'a Arc<KnownCapabilities>,
    pub(crate) remote_blocks: &'a Arc<RemoteBlocks>,
    pub(crate) kept_answers: &'a Arc<KeptAnswers>,
    pub(crate) kept_results: &'a Arc<KeptResults>,
}

/// While it lives, this peer says that it runs the job.
struct JobStartGuard<'a>(&'a Jobs, JobId);

impl Drop for JobStartGuard<'_> {
    fn drop(&mut self) {
        self.0.inner.lock().starting.remove(&self.1);
    }
}

impl Jobs {
    pub(crate) fn new(services: &JobServices<'_>) -> Self {
        let JobServices { metadata, objects, .. } = *services;
        let node = &metadata.node;
        let records = Records { node: node.clone(), metadata: metadata.clone(), objects: objects.clone() };
        let files = Arc::new(JobFiles {
            node: node.clone(),
            metadata: metadata.clone(),
            objects: objects.clone(),
            remote_blocks: services.remote_blocks.clone(),
            kept_results: services.kept_results.clone(),
            stored: StoredOutputs::default(),
        });
        let (fetched_fragments, prefetched) = Default::default();
        let exchange = Arc::new(Exchange { node: node.clone(), fetched_fragments, prefetched });
        Self {
            records: Arc::new(records),
            runner: Arc::new(TaskRunner::new(services, &files, &exchange)),
            files,
            exchange,
            node: node.clone(),
            metadata: services.metadata.clone(),
            chunks: services.chunks.clone(),
            gc: services.gc.clone(),
            objects: services.objects.clone(),
            keys: services.keys.clone(),
            capabilities: services.capabilities.clone(),
            remote_blocks: services.remote_blocks.clone(),
            kept_answers: services.kept_answers.clone(),
            kept_results: services.kept_results.clone(),
            supervisor: OnceLock::new(),
            live_stores: OnceLock::new(),
            inner: Mutex::default(),
            read_ahead_answers: Arc::new(Semaphore::new(READ_AHEAD_ANSWERS_MAX)),
            standbys: Standbys::default(),
            own_shipment: OnceLock::new(),
            assigned_tasks: AssignedTasks::default(),
            recent_scans: Default::default(),
            recent_workloads: Default::default(),
            link_rates: Default::default(),
            is_stopping: AtomicBool::new(false),
            numbers: AtomicU64::new(0),
            ended: Subscriber::default(),
        }
    }

    /// Sets the supervisor of the coordinators; once, before any job starts.
    pub(crate) fn set_supervisor(&self, supervisor: ActorCell) {
        let _ = self.supervisor.set(supervisor);
    }

    pub(crate) fn gauges(&self) -> Vec<Gauge> {
        let (bounds, inner) = (&self.config.bounds, self.inner.lock());
        vec![
            Gauge::new("running jobs", inner.queue.admitted(), bounds.running_jobs.max(inner.queue.highest_limit())),
            Gauge::new("queued jobs", inner.queue.waiting(), QUEUED_JOBS_MAX),
            Gauge::new("finished jobs", inner.finished.len(), bounds.finished_jobs),
            Gauge::new("waiting tasks", self.runner.waiting_tasks.get(), bounds.waiting_tasks),
            Gauge::new(
                "running tasks",
                self.runner.running_tasks.get(),
                self.runner.slots() + express_slots(self.runner.slots()),
            ),
        ]
    }

    /// The jobs that this peer coordinates or remembers, newest first, without their events.
    pub(crate) async fn summaries(&self) -> Vec<JobSummary> {
        let mut summaries = BTreeMap::new();
        for actor in self.running_actors() {
            if let Ok(summary) = call!(actor, CoordinatorMsg::Brief) {
                summaries.insert(summary.id, summary);
            }
        }
        let now_ms = self.ports.clock.wall_ms();
        for JobEnding { details, .. } in self.inner.lock().finished.iter().map(Arc::as_ref) {
            if !is_expired(details, now_ms) {
                summaries.insert(details.summary.id, without_events(&details.summary));
            }
        }
        let mut summaries: Vec<JobSummary> = summaries.into_values().collect();
        summaries.sort_by_key(|summary| std::cmp::Reverse(summary.submitted_ms));
        summaries
    }

    /// A job that this peer coordinates or remembers.
    pub(crate) async fn details(&self, job: JobId) -> Option<JobDetails> {
        if let Some(actor) = self.coordinator_of(job)
            && let Ok(details) = call!(actor, CoordinatorMsg::Show)
        {
            return Some(details);
        }
        let details = self.ending_of(job)?.details.clone();
        (!is_expired(&details, self.ports.clock.wall_ms())).then_some(details)
    }

    pub(crate) fn standing(&self, job: JobId) -> JobStanding {
        let inner = self.inner.lock();
        if inner.running.contains_key(&job) || inner.starting.contains(&job) {
            JobStanding::Runs
        } else if inner.finished.iter().any(|ending| ending.details.summary.id == job) {
            JobStanding::Over
        } else {
            JobStanding::Unknown
        }
    }

    /// What the programs of a job have reported; `None` unless it has finished here.
    pub(crate) fn program_report(&self, job: JobId) -> Option<ProgramReport> {
        self.ending_of(job).map(|ending| ending.report.clone())
    }

    /// The tasks of a job that wait for a slot here.
    pub(crate) async fn tasks_waiting(&self, job: JobId) -> Result<Vec<OutputId>> {
        let worker = self.runner.actor.require(self)?;
        call!(worker, WorkerMsg::Waiting, job).map_err(|_| self.not_ready("its worker has stopped"))
    }

    pub(crate) fn cancel(&self, job: JobId) {
        if let Some(actor) = self.coordinator_of(job) {
            let _ = actor.cast(CoordinatorMsg::Cancel);
        }
    }

    /// Has each coordinator check again which peers can run tasks.
    pub(crate) fn reconsider(&self) {
        for actor in self.running_actors() {
            let _ = actor.cast(CoordinatorMsg::Members);
        }
    }

    /// From now on no job is cancelled because its client goes, and none is taken over.
    pub(crate) fn begin_to_stop(&self) {
        self.is_stopping.store(true, Relaxed);
        self.kept_answers.begin_to_stop();
    }

    /// Removes the job of a coordinator that has crashed. Returns whether there was one.
    pub(crate) fn crashed(&self, actor: ActorId) -> bool {
        let job = self.inner.lock().running.iter().find(|(_, job)| job.actor.get_id() == actor).map(|(id, _)| *id);
        job.inspect(|job| self.remove_coordinator(*job)).is_some()
    }

    /// The jobs that have a coordinator here.
    pub(crate) fn coordinated(&self) -> Vec<JobId> {
        self.inner.lock().running.keys().copied().collect()
    }

    /// The coordinators, in the order of their jobs.
    pub(crate) fn coordinators(&self) -> Vec<ActorCell> {
        self.running_actors().iter().map(|actor| actor.get_cell()).collect()
    }

    fn running_actors(&self) -> Vec<ActorRef<CoordinatorMsg>> {
        self.inner.lock().running.values().map(|job| job.actor.clone()).collect()
    }

    fn coordinator_of(&self, job: JobId) -> Option<ActorRef<CoordinatorMsg>> {
        self.inner.lock().running.get(&job).map(|job| job.actor.clone())
    }

    fn ending_of(&self, job: JobId) -> Option<Arc<JobEnding>> {
        self.inner.lock().finished.iter().rfind(|ending| ending.details.summary.id == job).cloned()
    }

    /// A fragment of a job that this peer coordinates, and the peer from which `asker` had better fetch it.
    fn fragment(&self, job: JobId, fragment: FragmentId, asker: PeerId) -> Option<(Bytes, Option<PeerId>)> {
        let running = &mut self.inner.lock().running;
        let (bytes, relay) = running.get_mut(&job)?.fragments.get_mut(&fragment)?;
        Some((bytes.clone(), relay.refer(asker, bytes.len())))
    }

    /// Ends when the peer at the other end of a flow is lost, or this one stops.
    pub(crate) async fn until_parted(self: Arc<Self>, peer: PeerId) -> Error {
        loop {
            self.ports.clock.sleep(LIVENESS_INTERVAL).await;
            if self.is_stopping() {
                return self.not_ready("it is stopping");
            }
            if !self.is_live(peer) {
                return Error::Unreachable { peer, why: "it has stopped answering".into() };
            }
        }
    }

    pub(crate) fn is_stopping(&self) -> bool {
        self.is_stopping.load(Relaxed)
    }

    /// A number that this peer has not given before.
    fn next_number(&self) -> u64 {
        self.numbers.fetch_add(1, Relaxed)
    }

    /// Refuses a client's job while the queue is full, or while its detached jobs hold too much memory.
    fn check_room(&self, record: &JobRecord) -> Result<()> {
        if record.options.is_detached {
            self.detached_jobs_of(record).charge(request_bytes(record))?;
        }
        let inner = self.inner.lock();
        match inner.running.len() + inner.starting.len() < self.config.bounds.running_jobs + QUEUED_JOBS_MAX {
            true => Ok(()),
            false => Err(Error::Busy { peer: self.me, retry_after_ms: 1_000 }),
        }
    }

    fn detached_jobs_of(&self, record: &JobRecord) -> Account {
        self.chunks.client_budget.account((&record.caller).into(), Purpose::DetachedJobs)
    }

    /// `None` if the job starts or runs here already.
    fn mark_starting(&self, job: JobId) -> Option<JobStartGuard<'_>> {
        let mut inner = self.inner.lock();
        (!inner.running.contains_key(&job) && inner.starting.insert(job)).then(|| JobStartGuard(self, job))
    }

    /// Starts the coordinator of a job, with its submitter if that is here.
    fn start(&self, start: CoordinatorArgs, submitter: Option<FollowerHandle>) -> Result<ActorRef<CoordinatorMsg>> {
        let supervisor = self.supervisor.get().cloned().ok_or_else(|| self.not_ready("it is starting"))?;
        let (job, priority, may_wait) = (start.record.job, start.record.options.priority, start.may_wait());
        let key = start.record.key();
        let running_max = self.running_jobs_max();
        let charge = start.record.options.is_detached.then(|| {
            let mut charge = self.detached_jobs_of(&start.record).empty();
            charge.force(request_bytes(&start.record));
            charge
        });
        // It may finish at once, and must be registered before that.
        let mut inner = self.inner.lock();
        let (actor, _) = ActorRuntime::spawn_linked_instant(None, Coordinator, (start, submitter), supervisor)
            .map_err(|error| Error::bug(format!("a coordinator does not start: {error}")))?;
        inner.running.insert(
            job,
            RunningJob { actor: actor.clone(), fragments: BTreeMap::new(), key, claim: None, _charge: charge },
        );
        let has_room = inner.queue.waiting() < QUEUED_JOBS_MAX;
        if !inner.queue.try_admit(job, running_max) && may_wait && has_room {
            inner.queue.enqueue(job, priority);
        } else {
            let _ = actor.cast(CoordinatorMsg::Admitted);
        }
        Ok(actor)
    }

    fn set_fragments(&self, job: JobId, fragments: BTreeMap<FragmentId, Bytes>) {
        if let Some(running) = self.inner.lock().running.get_mut(&job) {
            running.fragments = fragments.into_iter().map(|(id, bytes)| (id, (bytes, Relay::default()))).collect();
        }
    }

    fn add_fragment(&self, job: JobId, bytes: Bytes) -> FragmentId {
        let id = FragmentId::of(&bytes);
        if let Some(running) = self.inner.lock().running.get_mut(&job) {
            running.fragments.insert(id, (bytes, Relay::default()));
        }
        id
    }

    fn jobs_ahead_of(&self, job: JobId) -> usize {
        self.inner.lock().queue.ahead_of(job)
    }

    /// A job needs its place no longer: the next one gets it.
    fn leave_queue(&self, job: JobId) {
        let inner = &mut *self.inner.lock();
        if let Some(next) = inner.queue.leave(job).and_then(|next| inner.running.get(&next)) {
            let _ = next.actor.cast(CoordinatorMsg::Admitted);
        }
    }

    fn remember(&self, ending: Arc<JobEnding>) {
        let inner = &mut *self.inner.lock();
        if inner.finished.len() >= self.config.bounds.finished_jobs {
            inner.finished.pop_front();
        }
        inner.finished.push_back(ending);
    }

    /// Forgets the end of a job: another coordinator goes on, or the job was removed.
    pub(crate) fn disown(&self, job: JobId) {
        self.inner.lock().finished.retain(|ending| ending.details.summary.id != job);
    }

    fn remove_coordinator(&self, job: JobId) {
        self.leave_queue(job);
        self.inner.lock().running.remove(&job);
    }
}

impl Deref for Jobs {
    type Target = Node;

    fn deref(&self) -> &Node {
        &self.node
    }
}
