//! Runs statements on a peer or in this process.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, PoisonError};

use shoal_cli::answer::{Progress, Sink};
use shoal_cli::failure::Failure;
use shoal_engine::{AnswerReader, ScriptStatement};
use shoal_gateway::view::{EventView, JobStateView, JobView, RunReport};
use shoal_gateway::{Client, ClientError, SqlUpdate};
use shoal_host::Embedded;
use shoal_types::{Error, Query};
use tokio::sync::OnceCell;

use super::origin::Origin;
use super::pipes::{PipeFormat, Pipes};
use super::source::{Others, Source, Trouble};

/// Answers statements, one at a time.
pub(super) struct Session {
    /// The peer that runs here or was named.
    client: Option<Client>,
    /// Whether this process answers even if there is a peer: `--local`.
    is_local: bool,
    task_memory: u64,
    /// Whether the process ends after one statement.
    is_single: bool,
    /// Whether CSV is written with `--escape-formulas`.
    escapes_formulas: bool,
    pipes: Arc<Pipes>,
    /// The embedded peer, started on first use.
    here: OnceCell<Embedded>,
    /// The job that an interrupt cancels.
    current: Mutex<Option<(Client, String)>>,
}

/// A finished statement's summary and events.
pub(super) struct JobRun {
    pub(super) job: JobView,
    /// All events of the job. The summary keeps only the first ones.
    pub(super) events: Vec<EventView>,
}

impl Session {
    /// Creates a session that asks `client`. Without a client, or if `is_local`, this process answers.
    pub(super) fn new(
        client: Option<Client>,
        is_local: bool,
        task_memory: u64,
        stdin_format: Option<PipeFormat>,
        is_stdin_taken: bool,
    ) -> Self {
        let pipes = Arc::new(Pipes::new(stdin_format, is_stdin_taken));
        Self {
            client,
            is_local,
            task_memory,
            is_single: false,
            escapes_formulas: false,
            pipes,
            here: OnceCell::new(),
            current: Mutex::default(),
        }
    }

    /// Sets whether the session runs only one statement.
    pub(super) fn single(self, is_single: bool) -> Self {
        Self { is_single, ..self }
    }

    pub(super) fn escaping_formulas(self, escapes_formulas: bool) -> Self {
        Self { escapes_formulas, ..self }
    }

    pub(super) fn escapes_formulas(&self) -> bool {
        self.escapes_formulas
    }

    /// The peer that answers a statement, or `None` for this process. A statement that reads a pipe
    /// always runs here.
    fn peer_for(&self, statement: &ScriptStatement) -> Option<&Client> {
        let client = self.mesh()?;
        (!statement.tables().iter().any(|table| Pipes::is_pipe(table))).then_some(client)
    }

    /// The peer that the session asks, if any.
    pub(super) fn mesh(&self) -> Option<&Client> {
        self.client.as_ref().filter(|_| !self.is_local)
    }

    /// Tells the user whether the mesh or this process answers.
    pub(super) fn greeting(&self) -> String {
        match (self.mesh(), &self.client) {
            (Some(peer), _) => format!("the mesh answers, by its peer at {}: tables are its objects", peer.address()),
            (None, Some(_)) => "this process answers: tables are files here, and not the mesh's".into(),
            (None, None) => "this process answers, as no peer runs: tables are files here".into(),
        }
    }

    /// The place that a statement's tables are read from.
    pub(super) fn origin(&self, statement: &ScriptStatement) -> Origin {
        let tables = statement.tables();
        let peer = self.peer_for(statement).map(|client| client.address().to_owned());
        Origin { tables, peer, has_mesh: self.client.is_some() }
    }

    /// Runs a statement. Its rows go to `sink`, or are discarded if there is none.
    pub(super) async fn answer(&self, statement: &ScriptStatement, sink: Option<&mut Sink>) -> Result<JobRun, Failure> {
        let query = Query { task_memory_bytes: self.task_memory, ..Query::new(&statement.sql) };
        let mut receiver = Receiver { sink, events: Vec::new() };
        let job = match self.peer_for(statement) {
            Some(client) if statement.only_reads() => self.on_mesh(client, &query, &mut receiver).await,
            Some(client) => self.ask(client.clone(), &query, &mut receiver).await.map_err(Trouble::of_write),
            None => self.here(query, &mut receiver).await,
        };
        match job {
            Ok(job) => Ok(JobRun { job, events: receiver.events }),
            Err(Trouble::Here(failure)) => Err(failure),
            Err(Trouble::Peer(error)) => {
                let is_missing = matches!(&error, ClientError::Shoal(Error::NotFound { .. }));
                let failure = Failure::from(error);
                match is_missing {
                    true => Err(self.origin(statement).hinted(failure, self.client.as_ref()).await),
                    false => Err(failure),
                }
            }
        }
    }

    /// The counters of a finished job's requests to other stores. Empty if there were none, or its peer does not say.
    pub(super) async fn remote_traffic(&self, statement: &ScriptStatement, job: &str) -> BTreeMap<String, i64> {
        let report = match (self.peer_for(statement), self.here.get(), job.parse()) {
            (Some(client), ..) => client.run_report(job).await.ok(),
            (None, Some(here), Ok(job)) => here.running.peer.program_report(job).await.ok().map(RunReport::from),
            (None, ..) => None,
        };
        report.and_then(|mut report| report.counters.remove("remote")).unwrap_or_default()
    }

    /// Cancels the running job.
    pub(super) async fn cancel(&self) {
        let job = self.current.lock().unwrap_or_else(PoisonError::into_inner).take();
        if let Some((client, job)) = job {
            // Ignore errors: the answer's connection is already closed, which cancels the job too.
            let _ = client.cancel(&job).await;
        }
    }

    /// Runs the query on a peer. If that peer is lost, retries once on another that it knew.
    async fn on_mesh(&self, client: &Client, query: &Query, receiver: &mut Receiver<'_>) -> Result<JobView, Trouble> {
        let others = Others::of(client);
        let error = match self.ask(client.clone(), query, receiver).await {
            Err(Trouble::Peer(error)) if error.is_peer_lost() => error,
            outcome => return outcome,
        };
        // Rows already written to a pipe cannot be retracted.
        if receiver.sink.as_mut().is_some_and(|sink| !sink.restart()) {
            eprintln!("the rows written so far are not the whole answer");
            return Err(error.into());
        }
        let Some(other) = others.pick(client.address()).await else { return Err(error.into()) };
        eprintln!("{error}; asking the one at {}", other.address());
        receiver.events.clear();
        self.ask(other, query, receiver).await.map_err(|trouble| trouble.after(&error))
    }

    async fn ask(&self, client: Client, query: &Query, receiver: &mut Receiver<'_>) -> Result<JobView, Trouble> {
        let rows = client.sql(query).await?;
        let job = rows.job().to_owned();
        *self.current.lock().unwrap_or_else(PoisonError::into_inner) = Some((client, job));
        receiver.receive(Source::Peer(Box::new(rows))).await
    }

    /// Answers in this process.
    async fn here(&self, query: Query, receiver: &mut Receiver<'_>) -> Result<JobView, Trouble> {
        let start = async || match self.is_single {
            true => Embedded::for_one_query(Arc::clone(&self.pipes) as _).await,
            false => Embedded::with_files(Arc::clone(&self.pipes) as _).await,
        };
        let embedded = self.here.get_or_try_init(start).await?;
        let answer = embedded.running.peer.query(query).await?;
        receiver.receive(Source::Here(answer.updates)).await
    }
}

/// Receives the events and rows of a running query.
struct Receiver<'a> {
    sink: Option<&'a mut Sink>,
    events: Vec<EventView>,
}

impl Receiver<'_> {
    async fn receive(&mut self, mut source: Source) -> Result<JobView, Trouble> {
        let mut reader = AnswerReader::new();
        let mut progress = Progress::new();
        let mut has_begun = false;
        while let Some(update) = progress.while_waiting(source.next()).await? {
            match update {
                SqlUpdate::Event(event) => {
                    progress.event(&event.event);
                    // Only callers that discard the rows, such as EXPLAIN ANALYZE, need the events.
                    if self.sink.is_none() {
                        self.events.push(event.event);
                    }
                }
                SqlUpdate::Frame(frame) => {
                    progress.clear();
                    let batch = reader.push(frame)?;
                    let Some(sink) = &mut self.sink else { continue };
                    if let (false, Some(schema)) = (has_begun, reader.schema()) {
                        sink.begin(&schema)?;
                        has_begun = true;
                    }
                    if let Some(batch) = batch {
                        sink.write(&batch)?;
                    }
                }
                SqlUpdate::Summary(job) => {
                    progress.clear();
                    return match (job.state, job.error.clone()) {
                        (JobStateView::Failed, Some(error)) => Err(error.into_error().into()),
                        (JobStateView::Cancelled, _) => Err(Error::Cancelled.into()),
                        _ => {
                            reader.finish()?;
                            Ok(*job)
                        }
                    };
                }
            }
        }
        Err(Error::bug("an answer without a summary").into())
    }
}
