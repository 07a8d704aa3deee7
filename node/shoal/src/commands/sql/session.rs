//! Runs statements on a peer or in this process.

use std::collections::BTreeMap;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::sync::{Arc, OnceLock};

use shoal_cli::answer::Sink;
use shoal_cli::failover::Failover;
use shoal_cli::failure::Failure;
use shoal_cli::submission::{JobFlags, JobRequest, Submission, SubmissionError};
use shoal_cli::verification::{tell_findings, tell_findings_unknown};
use shoal_engine::{ScriptStatement, SqlSession, TransactionControl};
use shoal_gateway::view::{EventView, JobView, RunReport};
use shoal_gateway::{Client, ClientError, parse_request_id};
use shoal_host::Embedded;
use shoal_types::{Error, ErrorCode, JobOptions, JobTerms, JobWork, Query, shown_url};
use tokio::sync::OnceCell;

use super::carried_session::CarriedSession;
use super::origin::{Origin, mesh_is_not_asked};
use super::pipes::{PipeFormat, Pipes};
use super::source::{Events, Receiver, Source};
use super::temporary_tables::TemporaryTables;

/// Answers statements, one at a time.
pub(super) struct Session {
    /// The peer that runs here or was named.
    client: Option<Client>,
    /// Whether this process answers even if there is a peer: `--local`.
    is_local: bool,
    /// Why there is no client, if a peer is meant.
    missing_peer: Option<Failure>,
    task_memory: u64,
    /// Whether the process ends after one statement.
    is_single: bool,
    /// Whether CSV is written with `--escape-formulas`.
    escapes_formulas: bool,
    pipes: Arc<Pipes>,
    temporary: TemporaryTables,
    carried: CarriedSession,
    /// The embedded peer, started on first use.
    here: OnceCell<Embedded>,
    /// The peer that is asked now, from the first statement on the mesh on.
    failover: OnceLock<Failover>,
    options: JobOptions,
    terms: JobTerms,
    /// Whether the next job on the mesh is computed even if its answer is kept.
    is_next_fresh: AtomicBool,
    /// How many jobs were submitted.
    jobs: AtomicU64,
}

/// A finished statement's summary and events.
pub(super) struct JobRun {
    pub(super) job: JobView,
    /// The events of a job whose rows were discarded.
    pub(super) events: Vec<EventView>,
}

impl Session {
    /// Creates a session that asks `mesh`. If there is none, or if `is_local`, this process answers. If the mesh is an
    /// error, only statements that read nothing but a pipe can run.
    pub(super) fn new(
        mesh: Result<Option<Client>, Failure>,
        is_local: bool,
        task_memory: u64,
        stdin_format: Option<PipeFormat>,
        is_stdin_taken: bool,
    ) -> Self {
        let pipes = Arc::new(Pipes::new(stdin_format, is_stdin_taken));
        Self {
            client: mesh.clone().ok().flatten(),
            is_local,
            missing_peer: mesh.err(),
            task_memory,
            is_single: false,
            escapes_formulas: false,
            pipes,
            temporary: TemporaryTables::default(),
            carried: CarriedSession::default(),
            here: OnceCell::new(),
            failover: OnceLock::new(),
            options: JobOptions::default(),
            terms: JobTerms::default(),
            is_next_fresh: AtomicBool::new(false),
            jobs: AtomicU64::new(0),
        }
    }

    /// Sets whether the session runs only one statement.
    pub(super) fn single(self, is_single: bool) -> Self {
        Self { is_single, ..self }
    }

    pub(super) fn with_options(self, options: JobOptions, terms: JobTerms) -> Self {
        Self { options, terms, ..self }
    }

    pub(super) fn escaping_formulas(self, escapes_formulas: bool) -> Self {
        Self { escapes_formulas, ..self }
    }

    pub(super) fn escapes_formulas(&self) -> bool {
        self.escapes_formulas
    }

    /// The peer that answers a statement, or `None` for this process.
    fn peer_for(&self, statement: &ScriptStatement) -> Option<&Client> {
        self.mesh().filter(|_| !self.needs_this_process(statement))
    }

    /// Whether a statement reads a pipe, or reads or changes a copy of one.
    fn needs_this_process(&self, statement: &ScriptStatement) -> bool {
        let is_here = |table: &String| match self.temporary.contains(table) {
            true => self.temporary.is_local(table),
            false => Pipes::is_pipe(table),
        };
        self.carried.tables_of(statement).iter().any(is_here) || self.temporary.is_local_write(statement)
    }

    /// Whether there is a mesh, although its peer may be down.
    fn has_mesh(&self) -> bool {
        self.client.is_some() || self.missing_peer.is_some()
    }

    /// Whether the names of tables are those of a mesh.
    pub(super) fn means_mesh(&self) -> bool {
        self.has_mesh() && !self.is_local
    }

    /// Fails if a peer is meant and does not run.
    pub(super) fn check_peer(&self) -> Result<(), Failure> {
        self.missing_peer.clone().filter(|_| !self.is_local).map_or(Ok(()), Err)
    }

    /// The peer that the session asks, if any.
    pub(super) fn mesh(&self) -> Option<&Client> {
        self.client.as_ref().filter(|_| !self.is_local)
    }

    /// The peer that answered last, if the mesh answers.
    pub(super) fn present_peer(&self) -> Option<Client> {
        self.failover.get().map(Failover::client)
    }

    /// Tells the user whether the mesh or this process answers.
    pub(super) fn greeting(&self) -> String {
        match (self.mesh(), self.has_mesh()) {
            (Some(peer), _) => format!("the mesh answers, by its peer at {}: tables are its objects", peer.address()),
            (None, true) => "this process answers: tables are files here, and not the mesh's".into(),
            (None, false) => "this process answers, as no peer runs: tables are files here".into(),
        }
    }

    /// The place that a statement's tables are read from.
    pub(super) fn origin(&self, statement: &ScriptStatement) -> Origin {
        let mut tables = statement.tables();
        tables.retain(|table| !self.temporary.contains(table));
        let peer = self.peer_for(statement).map(|client| client.address().to_owned());
        Origin { tables, peer, has_mesh: self.has_mesh() }
    }

    /// Runs a statement. Its rows go to `sink`, or are discarded if there is none.
    pub(super) async fn answer(&self, statement: &ScriptStatement, sink: Option<&mut Sink>) -> Result<JobRun, Failure> {
        let mut events = Events::default();
        let job = match sink {
            Some(sink) => self.answer_into(statement, sink).await?,
            None => self.answer_into(statement, &mut events).await?,
        };
        Ok(JobRun { events: events.of(&job), job })
    }

    /// Computes a statement even if its answer is kept, and discards its rows.
    pub(super) async fn measure(&self, statement: &ScriptStatement) -> Result<JobRun, Failure> {
        self.is_next_fresh.store(self.peer_for(statement).is_some(), Ordering::Relaxed);
        self.answer(statement, None).await
    }

    pub(super) fn carried(&self) -> &CarriedSession {
        &self.carried
    }

    pub(super) fn temporary(&self) -> &TemporaryTables {
        &self.temporary
    }

    /// Lets a repeat of a script that writes find its temporary tables, if it has a request id.
    pub(super) fn writing(self, writes: bool) -> Self {
        Self { temporary: TemporaryTables::of_script(self.options.request_id.filter(|_| writes)), ..self }
    }

    /// Passes over a job that need not run, so that those behind it keep their request ids.
    pub(super) fn skip_job(&self) {
        self.jobs.fetch_add(1, Ordering::Relaxed);
    }

    /// The mesh, if it answers this statement.
    pub(super) fn failover_for(&self, statement: &ScriptStatement) -> Option<&Failover> {
        self.peer_for(statement).map(|client| self.failover.get_or_init(|| Failover::new(client.clone())))
    }

    /// Runs a statement, and passes its events and rows on.
    pub(super) async fn answer_into(
        &self,
        statement: &ScriptStatement,
        receiver: &mut impl Receiver,
    ) -> Result<JobView, Failure> {
        match self.receive(statement, receiver).await {
            Ok(job) => Ok(job),
            Err(SubmissionError::Here(failure)) => Err(failure),
            Err(SubmissionError::Peer(ClientError::Shoal(error))) if error.is(ErrorCode::RemoteNotAllowed) => {
                let hint = format!("{}; with --local, this process reads it instead", error.hint());
                Err(error.with_hint(hint).into())
            }
            Err(SubmissionError::Peer(error)) => {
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
        self.report(statement, job).await.counters.remove("remote").unwrap_or_default()
    }

    /// The report of a finished job. Empty if its peer does not say.
    pub(super) async fn report(&self, statement: &ScriptStatement, job: &str) -> RunReport {
        let report = match (self.peer_for(statement).and(self.failover.get()), self.here.get(), job.parse()) {
            (Some(failover), ..) => failover.client().run_report(job).await.ok(),
            (None, Some(here), Ok(job)) => here.running.peer.program_report(job).await.ok().map(RunReport::from),
            (None, ..) => None,
        };
        report.unwrap_or_default()
    }

    /// Hands a statement to the mesh, and returns its job's id.
    pub(super) async fn detach(&self, statement: &ScriptStatement) -> Result<String, Failure> {
        let options = JobOptions { is_detached: true, ..self.next_options()? };
        let client = self.peer_for(statement).ok_or_else(|| JobFlags::needs_mesh("--detach"))?;
        Ok(self.submit(client, statement, options).await?.job().to_owned())
    }

    /// Hands several statements to the mesh as one job, and returns its id.
    pub(super) async fn detach_script(&self, script: &str) -> Result<String, Failure> {
        let options = JobOptions { is_detached: true, ..self.next_options()? };
        let are_on_mesh = shoal_engine::statements(script).iter().all(|statement| self.peer_for(statement).is_some());
        let client = self.mesh().filter(|_| are_on_mesh).ok_or_else(|| JobFlags::needs_mesh("--detach"))?;
        let request = JobRequest::Script(Query { task_memory_bytes: self.task_memory, ..Query::new(script) });
        let failover = Failover::new(client.clone());
        Ok(Submission::start(failover, request, options, self.terms.clone()).await?.job().to_owned())
    }

    /// Cancels the running job. A COMMIT goes on.
    pub(super) async fn cancel(&self) {
        if let Some(failover) = self.failover.get().filter(|_| !self.carried.state().is_committing) {
            failover.cancel_job().await;
        }
    }

    pub(super) async fn receive(
        &self,
        statement: &ScriptStatement,
        receiver: &mut impl Receiver,
    ) -> Result<JobView, SubmissionError> {
        let options = self.next_options()?;
        if let Some(client) = self.peer_for(statement) {
            let submission = &mut self.submit(client, statement, options).await?;
            let received = Source::Peer(&mut *submission).receive_in_session(receiver).await;
            if self.terms.verifies
                && let Some(peer) = self.present_peer()
                && !tell_findings(&peer, submission.job()).await
                && received.is_ok()
            {
                tell_findings_unknown(submission.job());
            }
            let (job, next) = received?;
            if let Some(next) = next {
                self.carried.state().session = next;
            }
            return Ok(job);
        }
        if self.terms.verifies && self.mesh().is_some() {
            let what = "a statement that reads a pipe runs in this process, so it cannot be verified";
            return Err(Failure::request(what, "bring the rows into the mesh with: shoal put").into());
        }
        if self.means_mesh() {
            self.check_reads_only_pipes(statement)?;
        } else if self.has_mesh() {
            check_names_no_mesh(statement)?;
        }
        JobFlags::check_local(&options)?;
        let start = async || match self.is_single {
            true => Embedded::for_one_query(Arc::clone(&self.pipes) as _).await,
            false => Embedded::with_files(Arc::clone(&self.pipes) as _).await,
        };
        let embedded = self.here.get_or_try_init(start).await?;
        // A transaction on the mesh says nothing about the files here, so only the settings apply.
        let (query, is_beside_mesh) = (self.query(statement, false), self.mesh().is_some());
        let work = match self.carried.for_statement(statement) {
            Some(session) => {
                let session = if is_beside_mesh { SqlSession::with_settings(session.settings) } else { session };
                JobWork::Source { source: session.source(&statement.sql, None)?, query }
            }
            None => JobWork::Query(query),
        };
        let answer = embedded.running.peer.with_terms(self.terms.clone()).submit(work, options, Vec::new()).await?;
        let (job, next) = Source::Here(answer.updates).receive_in_session(receiver).await?;
        match next {
            Some(next) if is_beside_mesh => self.carried.state().session.settings = next.settings,
            Some(next) => self.carried.state().session = next,
            None => {}
        }
        Ok(job)
    }

    /// Refuses to use local files for names that mean the mesh's tables.
    fn check_reads_only_pipes(&self, statement: &ScriptStatement) -> Result<(), Failure> {
        if !self.needs_this_process(statement) {
            return self.check_peer();
        }
        if statement.changes_catalog() && !self.temporary.is_local_write(statement) {
            let what =
                "a statement that reads a pipe runs in this process, and would write a folder here, not the mesh";
            return Err(Failure::request(what, "pipe the rows into shoal append or shoal put; or add --local"));
        }
        let is_of_mesh = |table: &String| !self.temporary.has_rows_here(table) && !Pipes::is_pipe(table);
        match self.carried.tables_of(statement).into_iter().find(is_of_mesh) {
            Some(table) => Err(Failure::request(
                format!(
                    "a statement that reads a pipe runs in this process, which cannot read '{}' from the mesh",
                    shown_url(&table)
                ),
                "add --local to read local files and URLs here; for the mesh's tables, store the pipe with shoal put",
            )),
            None => Ok(()),
        }
    }

    async fn submit(
        &self,
        client: &Client,
        statement: &ScriptStatement,
        options: JobOptions,
    ) -> Result<Submission, SubmissionError> {
        let failover = self.failover.get_or_init(|| Failover::new(client.clone()));
        let (query, only_reads) = (self.query(statement, true), statement.only_reads());
        let request = match self.carried.for_statement(statement) {
            Some(session) => {
                let is_write = match session.transaction {
                    Some(_) => statement.transaction_control() == Some(TransactionControl::Commit),
                    None => !only_reads && !statement.is_about_session(),
                };
                JobRequest::InSession { query, session: session.encode()?, is_write }
            }
            None => JobRequest::Sql { query, only_reads },
        };
        let mut terms = self.terms.clone();
        terms.is_fresh |= self.is_next_fresh.swap(false, Ordering::Relaxed);
        Submission::start(failover.clone(), request, options, terms).await
    }

    fn query(&self, statement: &ScriptStatement, is_on_mesh: bool) -> Query {
        let mut tables = self.temporary.places(|| self.carried.tables_of(statement), is_on_mesh);
        if self.carried.has_schema() {
            // A name that stands for something gets no schema.
            for pipe in statement.tables().into_iter().filter(|table| Pipes::is_pipe(table)) {
                tables.entry(pipe.clone()).or_insert(pipe);
            }
        }
        Query { task_memory_bytes: self.task_memory, tables, ..Query::new(&statement.sql) }
    }

    /// The options of the next job, attached. Each job of a script has a request id of its own, which follows
    /// from the user's: a script that is repeated makes each of its writes once.
    fn next_options(&self) -> Result<JobOptions, Error> {
        let request_id = match (self.options.request_id, self.jobs.fetch_add(1, Ordering::Relaxed)) {
            (Some(id), number @ 1..) => Some(parse_request_id(&format!("{id}/{number}"))?),
            (id, _) => id,
        };
        Ok(JobOptions { request_id, is_detached: false, ..self.options })
    }
}

/// Refuses to read local files for a name with `shoal://`.
fn check_names_no_mesh(statement: &ScriptStatement) -> Result<(), Failure> {
    if !statement.sql.contains("shoal://") {
        return Ok(());
    }
    let is_written = |name: &String| ['\'', '"'].iter().any(|end| statement.sql.contains(&format!("{name}{end}")));
    let name = statement.tables().iter().map(|table| format!("shoal://{table}")).find(is_written);
    name.map_or(Ok(()), |name| Err(mesh_is_not_asked(&name)))
}
