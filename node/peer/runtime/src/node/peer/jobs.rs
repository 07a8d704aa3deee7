//! Queries and programs. A key sees only its own jobs, unless it is an admin.

use std::collections::BTreeMap;
use std::sync::Arc;

use bytes::Bytes;
use futures::future::join_all;
use futures::stream::BoxStream;
use shoal_messages::{HostPlatform, Request, Response};
use shoal_objects::objects::unpublished::UnpublishedObject;
use shoal_ports::{ComputeRequest, DescriptionDetail, SourceDescription};
use shoal_types::{
    Error, JobDetails, JobGraph, JobId, JobOptions, JobSummary, JobTerms, JobWork, KeyLabel, KeyName, ObjectName,
    PeerId, ProgramLog, ProgramReport, Query, QuerySource, RequestId, Result,
};

use super::Peer;
use crate::jobs::answer::Answer;
use crate::jobs::record::session_record::SessionRecord;
use crate::jobs::retention::history_removal::RemovedJobs;
use crate::jobs::submission::lookup::no_such_job;
use crate::keys::audit;

/// Which jobs [`Peer::list_jobs`] lists. By default it lists all.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct JobListOptions {
    /// Leaves out the jobs that only a record knows. That is cheap enough for polling.
    pub is_recent_only: bool,
}

impl JobListOptions {
    /// Sets [`JobListOptions::is_recent_only`].
    #[must_use]
    pub fn recent_only(mut self, is_recent_only: bool) -> Self {
        self.is_recent_only = is_recent_only;
        self
    }
}

impl Peer {
    /// A handle whose jobs have these terms.
    #[must_use]
    pub fn with_terms(&self, terms: JobTerms) -> Self {
        Self { terms: Arc::new(terms), ..self.clone() }
    }

    /// The terms of the jobs that it submits.
    pub fn terms(&self) -> &JobTerms {
        &self.terms
    }

    /// Sets the memory for the answers that this peer keeps, and drops those that it has. With 0 it keeps none, and
    /// computes each query that it takes.
    pub fn limit_answer_cache(&self, bytes_max: u64) {
        self.services.kept_answers.limit(bytes_max);
    }

    /// Submits a job. This peer coordinates it, unless its request has a job already. `files`
    /// are those that go along with programs. A detached job has no updates.
    ///
    /// # Errors
    /// [`Error::Busy`] while the queue is full; [`Error::Invalid`] if the request's id was used for other work.
    pub async fn submit(&self, work: JobWork, options: JobOptions, files: Vec<UnpublishedObject>) -> Result<Answer> {
        if self.services.jobs.calls_programs(&work) {
            self.check_exec()?;
        }
        self.terms.check(&work)?;
        if let JobWork::Program(job) = &work {
            job.check()?;
            if let Some(output) = &job.output {
                self.check_write("store the output of programs", &output.folder)?;
            }
            self.services.jobs.files.check_output(job.output.as_ref())?;
        }
        self.require_mesh().await?;
        self.services.jobs.submit(self.caller.clone(), work, options, self.terms.clone(), files).await
    }

    /// Runs a statement on any peer with the engine, and returns its rows as the blocks that Rust programs read.
    pub async fn statement_rows(&self, source: QuerySource, title: String, options: JobOptions) -> Result<Vec<u8>> {
        self.caller.check_admin("run SQL as the owner of the mesh")?;
        self.require_mesh().await?;
        self.services.jobs.statement_rows(source, title, options).await
    }

    /// Follows the job that the caller has submitted under this id, if it has a record.
    pub async fn rejoin(&self, request: RequestId) -> Result<Option<Answer>> {
        self.require_mesh().await?;
        self.services.jobs.rejoin(&self.caller, request).await
    }

    /// Returns the place of the caller's session of this name. Without a mesh there is none.
    pub fn session_record(&self, name: &[&str]) -> Result<Option<SessionRecord>> {
        self.services.jobs.records.session_record(&self.caller, name)
    }

    /// Runs a query. This peer coordinates it.
    pub async fn query(&self, query: Query) -> Result<Answer> {
        self.submit(JobWork::Query(query), JobOptions::default(), Vec::new()).await
    }

    /// Describes a query of any front end, with the caller's rights and without a job.
    pub async fn describe_source(&self, source: QuerySource, detail: DescriptionDetail) -> Result<SourceDescription> {
        // Planning its stages runs its scalar subqueries.
        if self.services.ports.compute.calls_programs(&source) {
            self.check_exec()?;
        }
        self.require_mesh().await?;
        self.services.jobs.describe(self.caller.clone(), source, detail, self.terms.clone()).await
    }

    /// Makes a request of this peer's engine, with the caller's rights and without a job.
    pub async fn ask<R: ComputeRequest>(&self, request: R) -> Result<R::Answer> {
        self.require_mesh().await?;
        let answer = self.services.jobs.ask(self.caller.clone(), Box::new(request), self.terms.clone()).await?;
        answer.downcast().map(|answer| *answer).map_err(|_| Error::bug("the engine's answer has another type"))
    }

    /// Stores a file of a program without a name, for as long as what comes back lives.
    pub async fn store_unnamed(&self, body: BoxStream<'static, Result<Bytes>>) -> Result<UnpublishedObject> {
        self.caller.check_exec()?;
        self.require_mesh().await?;
        self.services.objects.store_unnamed(&ObjectName::new("programs/file")?, body).await
    }

    /// The live peers that run programs: those whose owners allow it. Takes a second
    /// at most.
    pub async fn program_peers(&self) -> Vec<PeerId> {
        self.services.capabilities.program_peers().await
    }

    /// Returns the platforms that those peers report.
    pub async fn program_platforms(&self) -> BTreeMap<PeerId, HostPlatform> {
        self.services.capabilities.program_platforms().await
    }

    /// What programs of a job have written to their standard error, by peer. Each keeps
    /// some of its last jobs.
    pub async fn program_logs(&self, job: JobId) -> Vec<(PeerId, Vec<ProgramLog>)> {
        if self.check_job(job).await.is_err() {
            return Vec::new();
        }
        let ask = |peer| async move {
            match self.services.call(peer, Request::ProgramLogs { job }).await {
                Ok(Response::ProgramLogs(logs)) if !logs.is_empty() => Some((peer, logs)),
                _ => None,
            }
        };
        join_all(self.live().into_iter().chain([self.id()]).map(ask)).await.into_iter().flatten().collect()
    }

    /// What the programs of a finished job have reported, wherever it was coordinated.
    pub async fn program_report(&self, job: JobId) -> Result<ProgramReport> {
        self.check_job(job).await?;
        self.services.jobs.find_report(job).await
    }

    /// The names and patterns of the tables that a statement reads, as it
    /// names them; none where it is wrong.
    pub async fn tables_of(&self, sql: String) -> Result<Vec<String>> {
        self.services.ports.compute.tables(sql).await
    }

    /// The jobs of all peers that answer, and the newest recorded ones, newest first. Each comes with the name of
    /// the key that has submitted it. It lists all records, unless the options say otherwise.
    pub async fn list_jobs(&self, options: JobListOptions) -> Vec<(JobSummary, Option<KeyName>)> {
        let jobs = &self.services.jobs;
        let all = if options.is_recent_only { jobs.recent_with_keys().await } else { jobs.recent_and_recorded().await };
        let visible = all.into_iter().filter(|(_, key)| self.sees(key.as_ref()));
        visible.map(|(job, key)| (job, key.map(|key| key.name))).collect()
    }

    /// The name of the key that has submitted a job; `None` if it came without one.
    pub async fn job_key(&self, id: JobId) -> Result<Option<KeyName>> {
        let key = self.services.jobs.find_key(id).await?;
        if !self.sees(key.as_ref()) {
            self.log_refusal("use the job of another", &id.to_string());
            return Err(no_such_job(id));
        }
        Ok(key.map(|key| key.name))
    }

    /// The jobs that this peer coordinates now.
    pub fn coordinated_jobs(&self) -> Vec<JobId> {
        self.services.jobs.coordinated()
    }

    /// A job, wherever it is coordinated or recorded.
    pub async fn job(&self, id: JobId) -> Result<JobSummary> {
        self.check_job(id).await?;
        self.services.jobs.find(id).await.map(|details| details.summary)
    }

    /// Like [`Peer::job`], with its options and what it waits for.
    pub async fn job_details(&self, id: JobId) -> Result<JobDetails> {
        self.check_job(id).await?;
        self.services.jobs.find_with_waits(id).await
    }

    /// A job's plan, with the rows and times of its stages so far.
    ///
    /// # Errors
    /// [`Error::NotFound`] if there is no such job, or its coordinator has stopped or forgotten it.
    pub async fn job_graph(&self, id: JobId) -> Result<JobGraph> {
        self.check_job(id).await?;
        self.services.jobs.find_graph(id).await
    }

    /// Follows a job to its end, and gives its stored answer. Dropping that cancels nothing.
    ///
    /// # Errors
    /// [`Error::NotFound`] if there is no such job, or its answer is not kept.
    pub async fn job_result(&self, id: JobId) -> Result<Answer> {
        self.check_job(id).await?;
        self.services.jobs.result(id).await
    }

    /// Cancels a job, wherever it is coordinated. Nothing happens if it is over.
    pub async fn cancel(&self, id: JobId) -> Result<()> {
        self.check_job(id).await?;
        audit::job(&self.caller, "cancel a job", id);
        self.services.jobs.cancel_anywhere(id).await
    }

    /// Removes a job that has ended, with its stored answer. A write that is repeated afterwards is still made once.
    ///
    /// # Errors
    /// [`Error::NotFound`] if there is no such job; [`Error::Invalid`] if it has not ended.
    pub async fn remove_job(&self, id: JobId) -> Result<()> {
        self.check_job(id).await?;
        audit::job(&self.caller, "remove a job", id);
        self.services.jobs.remove_ended(id).await
    }

    /// Removes all jobs that have ended, of all keys, with their statements and answers. A write that is repeated
    /// afterwards is still made once, but gets no answer.
    pub async fn remove_all_jobs(&self) -> Result<RemovedJobs> {
        self.check_admin("remove all jobs")?;
        self.services.jobs.remove_history().await
    }

    /// Call it before a stopping peer drops its clients: their jobs are then left to other peers, not cancelled.
    pub fn hand_over_jobs(&self) {
        self.services.jobs.begin_to_stop();
    }

    /// Whether any job has its coordinator here. A job that has ended keeps it until its end is recorded.
    pub fn coordinates_jobs(&self) -> bool {
        !self.services.jobs.coordinated().is_empty()
    }

    /// Records the ends of finished and cancelled jobs, so that no peer takes them over. [`Peer::stop`] calls it.
    pub async fn record_ended_jobs(&self) {
        self.services.jobs.record_ended_jobs().await;
    }

    /// Calls back when a job has ended that this peer coordinated. Only the first
    /// callback counts; it must not block.
    pub fn on_job_end(&self, callback: impl Fn(JobId) + Send + Sync + 'static) {
        self.services.jobs.ended.connect(callback);
    }

    /// The job of another is answered like one that does not exist.
    async fn check_job(&self, id: JobId) -> Result<()> {
        if self.caller.is_admin() { Ok(()) } else { self.job_key(id).await.map(drop) }
    }

    /// Whether the caller sees the jobs of this submitter.
    fn sees(&self, submitter: Option<&KeyLabel>) -> bool {
        self.caller.is_admin() || self.caller.key().map(|key| key.id) == submitter.map(|key| key.id)
    }
}
