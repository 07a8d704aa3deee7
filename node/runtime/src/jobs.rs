//! Runs queries: the jobs that this peer coordinates, and its tasks for all
//! coordinators.

pub(crate) mod answer;
pub(crate) mod coordinator;
mod exchange;
pub(crate) mod executors;
pub(crate) mod output;
pub(crate) mod output_retention;
pub(crate) mod plan_cache;
pub(crate) mod program_peers;
mod program_reports;
pub(crate) mod publication;
pub(crate) mod remote;
pub(crate) mod serve;
mod table_store;
pub(crate) mod tables;
pub(crate) mod worker;

use std::collections::{BTreeMap, VecDeque};
use std::ops::Deref;
use std::sync::{Arc, Mutex, OnceLock};

use bytes::Bytes;
use futures::StreamExt;
use futures::channel::mpsc::UnboundedReceiver;
use futures::stream::{self, BoxStream};
use ractor::{ActorCell, ActorId, ActorRef, ActorRuntime, call};
use shoal_cluster::common::actor_handle::ActorHandle;
use shoal_cluster::common::gauge::{Gauge, Level};
use shoal_cluster::common::lock;
use shoal_cluster::common::node::Node;
use shoal_cluster::common::subscriber::Subscriber;
use shoal_objects::chunks::Chunks;
use shoal_objects::gc::Gc;
use shoal_objects::gc::holds::Hold;
use shoal_objects::metadata::Metadata;
use shoal_objects::objects::Objects;
use shoal_types::{
    Error, FragmentId, JobId, JobPlan, JobSummary, PeerId, ProgramJob, ProgramOptions, ProgramReport, Query,
    QuerySource, Result,
};
use tokio::sync::mpsc::Receiver;

use crate::jobs::answer::{Answer, Update};
use crate::jobs::coordinator::{Coordinator, CoordinatorMsg, Start};
use crate::jobs::output::StoredOutputs;
use crate::jobs::program_peers::ProgramPeers;
use crate::jobs::worker::WorkerMsg;

/// Frames of an answer that wait for a slow reader.
const FRAMES_MAX: usize = 8;

/// The work of a job.
pub(crate) enum Work {
    Query(Query),
    /// A query of another front end than plain SQL. `query` gives its title, memory and tables.
    Source {
        source: QuerySource,
        query: Query,
    },
    Program(Arc<ProgramJob>, ProgramOptions),
    /// A part of a query with its plan.
    Plan(JobPlan, Query),
}

/// A job under way.
#[derive(Clone)]
struct Running {
    actor: ActorRef<CoordinatorMsg>,
    fragments: Arc<BTreeMap<FragmentId, Bytes>>,
    /// Keeps the scanned chunks from being deleted.
    _hold: Option<Arc<Hold>>,
}

#[derive(Default)]
struct Inner {
    running: BTreeMap<JobId, Running>,
    finished: VecDeque<JobSummary>,
    /// What the programs of finished jobs have reported, unless that is nothing.
    program_reports: BTreeMap<JobId, ProgramReport>,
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
        events: Vec::new(),
    }
}

/// Runs queries: coordinates those that clients of this peer ask for, and runs
/// tasks for all coordinators.
pub(crate) struct Jobs {
    pub(crate) node: Arc<Node>,
    metadata: Arc<Metadata>,
    chunks: Arc<Chunks>,
    gc: Arc<Gc>,
    objects: Arc<Objects>,
    pub(crate) actor: ActorHandle<WorkerMsg>,
    /// Supervises the coordinators.
    supervisor: OnceLock<ActorCell>,
    inner: Mutex<Inner>,
    running_tasks: Level,
    waiting_tasks: Level,
    /// What tasks here have stored for the output of their jobs.
    stored: StoredOutputs,
    pub(crate) remote_cache: remote::RangeCache,
    program_peers: ProgramPeers,
    /// Hears of each job that has ended here.
    pub(crate) ended: Subscriber<JobId>,
}

impl Jobs {
    pub(crate) fn new(metadata: &Arc<Metadata>, gc: &Arc<Gc>, chunks: &Arc<Chunks>, objects: &Arc<Objects>) -> Self {
        Self {
            node: metadata.node.clone(),
            metadata: metadata.clone(),
            chunks: chunks.clone(),
            gc: gc.clone(),
            objects: objects.clone(),
            actor: ActorHandle::default(),
            supervisor: OnceLock::new(),
            inner: Mutex::default(),
            running_tasks: Level::default(),
            waiting_tasks: Level::default(),
            stored: StoredOutputs::default(),
            remote_cache: Default::default(),
            program_peers: ProgramPeers::default(),
            ended: Subscriber::default(),
        }
    }

    /// Sets the supervisor of the coordinators; once, before any job starts.
    pub(crate) fn set_supervisor(&self, supervisor: ActorCell) {
        let _ = self.supervisor.set(supervisor);
    }

    pub(crate) fn gauges(&self) -> Vec<Gauge> {
        let bounds = &self.config.bounds;
        let (running, finished) = self.counts();
        vec![
            Gauge::new("running jobs", running, bounds.running_jobs),
            Gauge::new("finished jobs", finished, bounds.finished_jobs),
            Gauge::new("waiting tasks", self.waiting_tasks.get(), bounds.waiting_tasks),
            Gauge::new("running tasks", self.running_tasks.get(), self.config.info.slots.max(1) as usize),
        ]
    }

    /// All of them, newest first, without their events.
    pub(crate) async fn summaries(&self) -> Vec<JobSummary> {
        let (running, mut summaries) = {
            let inner = lock(&self.inner);
            let running: Vec<Running> = inner.running.values().cloned().collect();
            (running, inner.finished.iter().map(without_events).collect::<Vec<_>>())
        };
        for job in running {
            if let Ok(summary) = call!(job.actor, CoordinatorMsg::Show) {
                summaries.push(JobSummary { events: Vec::new(), ..summary });
            }
        }
        summaries.sort_by_key(|summary| std::cmp::Reverse(summary.submitted_ms));
        summaries
    }

    pub(crate) async fn summary(&self, job: JobId) -> Option<JobSummary> {
        let running = lock(&self.inner).running.get(&job).cloned();
        if let Some(running) = running
            && let Ok(summary) = call!(running.actor, CoordinatorMsg::Show)
        {
            return Some(summary);
        }
        lock(&self.inner).finished.iter().find(|summary| summary.id == job).cloned()
    }

    /// Whether it is being coordinated here now.
    pub(crate) fn runs(&self, job: JobId) -> bool {
        lock(&self.inner).running.contains_key(&job)
    }

    pub(crate) fn cancel(&self, job: JobId) {
        if let Some(running) = lock(&self.inner).running.get(&job) {
            let _ = running.actor.cast(CoordinatorMsg::Cancel);
        }
    }

    /// Has each coordinator check again which peers can run tasks.
    pub(crate) fn reconsider(&self) {
        for running in lock(&self.inner).running.values() {
            let _ = running.actor.cast(CoordinatorMsg::Members);
        }
    }

    fn fragment(&self, job: JobId, fragment: FragmentId) -> Option<Bytes> {
        lock(&self.inner).running.get(&job)?.fragments.get(&fragment).cloned()
    }

    pub(crate) fn planned(&self, job: JobId, fragments: BTreeMap<FragmentId, Bytes>, hold: Hold) {
        if let Some(running) = lock(&self.inner).running.get_mut(&job) {
            running.fragments = Arc::new(fragments);
            running._hold = Some(Arc::new(hold));
        }
    }

    /// What the programs of a job have reported; `None` unless it has finished here.
    pub(crate) fn program_report(&self, job: JobId) -> Option<ProgramReport> {
        let inner = lock(&self.inner);
        let is_known = inner.finished.iter().any(|summary| summary.id == job);
        is_known.then(|| inner.program_reports.get(&job).cloned().unwrap_or_default())
    }

    pub(crate) fn finished(&self, summary: JobSummary, report: ProgramReport) {
        let job = summary.id;
        self.remember(summary, report);
        self.ended.notify(job);
    }

    fn remember(&self, summary: JobSummary, report: ProgramReport) {
        let inner = &mut *lock(&self.inner);
        inner.running.remove(&summary.id);
        if inner.finished.len() >= self.config.bounds.finished_jobs
            && let Some(oldest) = inner.finished.pop_front()
        {
            inner.program_reports.remove(&oldest.id);
        }
        if !report.is_empty() {
            inner.program_reports.insert(summary.id, report);
        }
        inner.finished.push_back(summary);
    }

    /// Removes the job of a coordinator that has crashed. Returns whether there was
    /// one.
    pub(crate) fn crashed(&self, actor: ActorId) -> bool {
        let inner = &mut *lock(&self.inner);
        let before = inner.running.len();
        inner.running.retain(|_, job| job.actor.get_id() != actor);
        inner.running.len() < before
    }

    /// The coordinators of those that are running, in the order of their jobs.
    pub(crate) fn coordinators(&self) -> Vec<ActorCell> {
        lock(&self.inner).running.values().map(|job| job.actor.get_cell()).collect()
    }

    /// How many are running, and how many that have finished are remembered.
    fn counts(&self) -> (usize, usize) {
        let inner = lock(&self.inner);
        (inner.running.len(), inner.finished.len())
    }

    /// Starts a job here. Its answer is streamed.
    pub(crate) fn start(self: &Arc<Self>, work: Work) -> Result<Answer> {
        if self.counts().0 >= self.config.bounds.running_jobs {
            return Err(Error::Busy { peer: self.me, retry_after_ms: 1_000 });
        }
        let mut id = [0; 10];
        self.ports.rng.fill(&mut id);
        let id = JobId::from_bytes(id);
        let (events, event_stream) = futures::channel::mpsc::unbounded();
        let (frames, frame_stream) = tokio::sync::mpsc::channel(FRAMES_MAX);
        let start = Start { jobs: self.clone(), id, work, events, frames };
        let supervisor = self.supervisor.get().cloned().ok_or_else(|| self.not_ready("it is starting"))?;
        // It may finish at once, and must be registered before that.
        let mut inner = lock(&self.inner);
        let (actor, _) = ActorRuntime::spawn_linked_instant(None, Coordinator, start, supervisor)
            .map_err(|error| Error::bug(format!("a coordinator does not start: {error}")))?;
        inner.running.insert(id, Running { actor: actor.clone(), fragments: Arc::default(), _hold: None });
        drop(inner);
        Ok(Answer { job: id, updates: updates(self.me, event_stream, frame_stream, actor) })
    }
}

impl Deref for Jobs {
    type Target = Node;

    fn deref(&self) -> &Node {
        &self.node
    }
}

/// Cancels the job when the reader of its answer goes away.
struct CancelOnDrop(ActorRef<CoordinatorMsg>);

impl Drop for CancelOnDrop {
    fn drop(&mut self) {
        // Mostly the job is over already.
        let _ = self.0.cast(CoordinatorMsg::Cancel);
    }
}

/// Events and frames as they come, ending with a summary or an error. If the
/// coordinator ends without either, it or its peer has failed: the client can ask
/// another peer.
fn updates(
    me: PeerId,
    events: UnboundedReceiver<Update>,
    frames: Receiver<Result<Update>>,
    actor: ActorRef<CoordinatorMsg>,
) -> BoxStream<'static, Result<Update>> {
    let frames = stream::unfold(frames, |mut frames| async move { frames.recv().await.map(|frame| (frame, frames)) });
    let both = stream::select(events.map(Ok), frames.boxed());
    let guard = CancelOnDrop(actor);
    let state = (both, guard, false);
    stream::unfold(state, move |(mut both, guard, ended)| async move {
        if ended {
            return None;
        }
        let gone = || Err(Error::NotReady { peer: me, why: "the job's coordinator has stopped".into() });
        let update = both.next().await.unwrap_or_else(gone);
        let ended = matches!(update, Err(_) | Ok(Update::Summary(_)));
        Some((update, (both, guard, ended)))
    })
    .boxed()
}
