//! Runs the statements of a Rust pipeline on a peer with the engine, and deletes their rows when the job is over.
//!
//! See `docs/design/sources-and-sinks.md`.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use shoal_messages::{Capability, Request, Response};
use shoal_objects::metadata::conditional_write::PutCondition;
use shoal_types::{
    Caller, Error, JobId, JobOptions, JobState, JobWork, ObjectEntry, PeerId, Query, QuerySource, Result,
};

use crate::jobs::Jobs;
use crate::jobs::engine_flow::no_engine;
use crate::jobs::submission::Admission;
use crate::jobs::tables::PlannedJob;

/// It lies in the bucket of temporary tables.
const FOLDER: &str = "_shoal-pending/queries/";

/// How long a job waits for a peer with the engine. A peer that has just joined does not know all others yet.
const ENGINE_WAIT: Duration = Duration::from_secs(3);

/// The pause between checks. While a job runs, it doubles up to the maximum.
const PAUSE_MIN: Duration = Duration::from_millis(250);
const PAUSE_MAX: Duration = Duration::from_secs(30);

/// The rows of a job that cannot be found are kept until they are this old, since its planner may yet list them.
const ORPHAN_AGE_MS: u64 = 5 * 60_000;

/// Objects that are listed in one page.
const PAGE: u32 = 1_000;

/// Returns the folder for the rows of a job's query sources. It is emptied after the job's end.
pub fn query_rows_folder(job: JobId) -> String {
    format!("{FOLDER}{job}/")
}

impl Jobs {
    /// Starts a statement of a job that is being planned: here, or else on a peer with the engine.
    pub(super) async fn submit_statement(
        self: &Arc<Self>,
        owner: &PlannedJob,
        work: &JobWork,
        options: JobOptions,
    ) -> Result<JobId> {
        match work {
            JobWork::Source { source, .. } if owner.rust.is_some() && matches!(owner.caller, Caller::Owner) => {
                let source = source.clone();
                match self.capabilities.has_engine() {
                    true => self.clone().start_query_source(owner.id, source, options).await,
                    false => self.call_engine(Request::QuerySource { owner: owner.id, source, options }).await,
                }
            }
            _ => {
                let caller = owner.caller.clone();
                let terms = owner.terms.clone();
                Ok(self.submit_by(Admission::Always, caller, work.clone(), options, terms, Vec::new()).await?.job)
            }
        }
    }

    /// The live peers with the engine.
    pub(super) async fn engine_peers(&self) -> Vec<PeerId> {
        let engines = || self.capabilities.peers_with(&Capability::engine());
        let deadline = self.ports.clock.now() + ENGINE_WAIT;
        while engines().is_empty() && self.ports.clock.now() < deadline {
            self.ports.clock.sleep(PAUSE_MIN).await;
        }
        engines().into_keys().collect()
    }

    /// Tries the peers with the engine in turn. The request id makes all tries one job.
    pub(super) async fn call_engine(&self, request: Request) -> Result<JobId> {
        let mut failure = no_engine();
        for peer in self.engine_peers().await {
            match self.call(peer, request.clone()).await {
                Ok(Response::Job(job)) => return Ok(job),
                Ok(_) => {}
                Err(error) => failure = error,
            }
        }
        Err(failure)
    }

    /// Answers [`Request::QuerySource`].
    pub(crate) async fn serve_query_source(
        self: Arc<Self>,
        owner: JobId,
        source: QuerySource,
        options: JobOptions,
    ) -> Result<Response> {
        Ok(Response::Job(self.start_query_source(owner, source, options).await?))
    }

    /// Starts the statement here. This peer also deletes the rows, since the program may exit with its job.
    async fn start_query_source(
        self: Arc<Self>,
        owner: JobId,
        source: QuerySource,
        options: JobOptions,
    ) -> Result<JobId> {
        let work = JobWork::Source { source, query: Query::new(format!("a statement of job {owner}")) };
        let answer = self.submit(Caller::Owner, work, options, Arc::default(), Vec::new()).await?;
        let job = answer.job;
        self.clone().spawn("query source", async move {
            let mut pause = PAUSE_MIN;
            while !self.is_stopping() {
                self.ports.clock.sleep(pause).await;
                pause = (pause * 2).min(PAUSE_MAX);
                if matches!(self.find_is_running(job).await, Ok(Some(false) | None))
                    && self.free_query_rows(owner).await == Ok(true)
                {
                    break;
                }
            }
        });
        Ok(job)
    }

    /// Deletes the rows that were left because the peer that ran their query has stopped.
    pub(crate) async fn sweep_query_rows(&self) {
        let sweep = async {
            let entries = self.list_query_rows(FOLDER).await?;
            let owner_of = |entry: &ObjectEntry| entry.name.key().split('/').nth(1)?.parse::<JobId>().ok();
            let owners: BTreeSet<JobId> = entries.iter().filter_map(owner_of).collect();
            for owner in owners {
                self.free_query_rows(owner).await?;
            }
            Ok::<_, Error>(())
        };
        if let Err(error) = sweep.await {
            tracing::debug!(%error, "the rows of query sources could not be swept");
        }
    }

    /// Deletes a job's rows unless it may need them. Returns whether they are gone.
    async fn free_query_rows(&self, owner: JobId) -> Result<bool> {
        let is_running = self.find_is_running(owner).await?;
        if is_running == Some(true) {
            return Ok(false);
        }
        let entries = self.list_query_rows(&query_rows_folder(owner)).await?;
        let oldest_kept_ms = self.time.expiry_ms().saturating_sub(ORPHAN_AGE_MS);
        if is_running.is_none() && entries.iter().any(|entry| entry.manifest.modified_ms >= oldest_kept_ms) {
            return Ok(false);
        }
        for entry in entries {
            self.metadata.remove(&entry.name, &PutCondition::Always.into(), true).await?;
        }
        Ok(true)
    }

    /// Returns `None` if no peer and no record knows the job.
    async fn find_is_running(&self, job: JobId) -> Result<Option<bool>> {
        match self.find(job).await {
            Ok(details) => Ok(Some(matches!(details.summary.state, JobState::Planning | JobState::Running))),
            Err(Error::NotFound { .. }) => Ok(None),
            Err(error) => Err(error),
        }
    }

    async fn list_query_rows(&self, folder: &str) -> Result<Vec<ObjectEntry>> {
        let mut entries: Vec<ObjectEntry> = Vec::new();
        loop {
            let after = entries.last().map(|entry| entry.name.to_string());
            let (page, has_more) = self.metadata.list(folder, after.as_deref(), PAGE).await?;
            let is_last = !has_more || page.is_empty();
            entries.extend(page);
            if is_last {
                return Ok(entries);
            }
        }
    }
}
