//! Runs one attempt at a job that an actor has started. See "Jobs" in `docs/design/actors.md`.
//!
//! Any host may submit the attempt again: its request id makes all submissions one detached job.

use std::sync::Arc;

use bytes::Bytes;
use futures::TryStreamExt;
use shoal_actor::JobEnd;
use shoal_messages::{Request, Response};
use shoal_types::{Caller, Error, ErrorClass, JobId, JobOptions, JobWork, Query, QuerySource, RequestId, Result};

use crate::jobs::Jobs;
use crate::jobs::answer::Update;
use crate::jobs::record::JobRecord;
use crate::jobs::submission::Admission;
use crate::jobs::submission::follower::Follower;

/// The largest answer that an actor gets as a message.
const ANSWER_BYTES_MAX: usize = 16 << 20;

/// How often a write of unknown outcome is submitted, so that the table's log settles it.
const SETTLING_TRIES: u32 = 3;

/// The attempts at a job whose failures may pass.
const ATTEMPTS_MAX: u32 = 5;

impl Jobs {
    /// `attempt` is `None` for work that must not run again after a failure, because a part of it may have committed.
    pub(crate) async fn run_actor_job(
        self: &Arc<Self>,
        caller: &Caller,
        work: &JobWork,
        request: RequestId,
        attempt: Option<u32>,
    ) -> Result<JobEnd> {
        let mut tries = 0;
        loop {
            // A write of unknown outcome would run again.
            if let Some((earlier, _)) = self.records.read_record(self.new_job_id(Some(request))).await?
                && let Some(failure) =
                    earlier.ending().and_then(|it| it.failure.clone()).filter(|_| earlier.is_cancelled)
            {
                return Ok(JobEnd::Outcome(Err(failure)));
            }
            let job = match self.submit_actor_job(caller, work, request).await {
                Ok(job) => job,
                Err(error) => match self.records.read_record(self.new_job_id(Some(request))).await? {
                    Some((earlier, _)) => earlier.job,
                    None if matches!(error, Error::Forbidden { .. }) => return Ok(JobEnd::Outcome(Err(error))),
                    None => return Err(error),
                },
            };
            let error = match self.read_whole_answer(job).await {
                Ok(frames) => return Ok(JobEnd::Outcome(Ok(frames))),
                Err(error) => error,
            };
            // Only the record tells whether the job has failed, or this peer has lost sight of it.
            let Some((record, _)) = self.records.read_record(job).await? else { return Err(error) };
            tries += 1;
            // The key that adopts the job submits the same attempt, which commits at most once.
            if record.is_unsettled() && !record.is_cancelled && attempt.is_some() && self.has_ended_key(caller).await? {
                return Ok(JobEnd::Postponed(error));
            }
            if !record.is_unsettled() || tries == SETTLING_TRIES {
                return self.judge_attempt(&record, error, attempt).await;
            }
        }
    }

    /// Answers [`Request::ActorJob`].
    pub(crate) async fn serve_actor_job(
        self: Arc<Self>,
        caller: Caller,
        source: QuerySource,
        title: String,
        options: JobOptions,
    ) -> Result<Response> {
        let work = JobWork::Source { source, query: Query::new(title) };
        let submitted = self.submit_by(Admission::ForActor, caller, work, options, Arc::default(), Vec::new());
        Ok(Response::Job(submitted.await?.job))
    }

    async fn submit_actor_job(self: &Arc<Self>, caller: &Caller, work: &JobWork, request: RequestId) -> Result<JobId> {
        // A job that is marked as resent never runs again once it has failed.
        let options =
            JobOptions { request_id: Some(request), is_resent: true, is_detached: true, ..JobOptions::default() };
        let caller = caller.clone();
        match work {
            JobWork::Source { source, query } if !self.capabilities.has_engine() => {
                let (source, title) = (source.clone(), query.sql.chars().take(200).collect());
                self.call_engine(Request::ActorJob { caller, source, title, options }).await
            }
            _ => {
                let submitted =
                    self.submit_by(Admission::ForActor, caller, work.clone(), options, Arc::default(), Vec::new());
                Ok(submitted.await?.job)
            }
        }
    }

    async fn read_whole_answer(self: &Arc<Self>, job: JobId) -> Result<Vec<Bytes>> {
        let mut updates = Follower::onlooker(self, job).into_answer().updates;
        let mut frames = Vec::new();
        let mut bytes = 0;
        while let Some(update) = updates.try_next().await? {
            let Update::Frame(frame) = update else { continue };
            bytes += frame.len();
            if bytes > ANSWER_BYTES_MAX {
                let what = format!("the result of job {job} has more than the 16 MiB that an actor can receive");
                return Err(Error::invalid(what, "write it to a table, or select less"));
            }
            frames.push(frame);
        }
        Ok(frames)
    }

    /// Decides what follows an attempt whose answer could not be read because of `error`.
    async fn judge_attempt(&self, record: &JobRecord, error: Error, attempt: Option<u32>) -> Result<JobEnd> {
        let failure = match record.ending().map(|ending| &ending.failure) {
            Some(Some(failure)) => failure,
            // The write was made, and only its tombstone is left.
            Some(None) if record.is_remembered && record.ending().is_some_and(|it| it.answer.is_none()) => {
                return Ok(JobEnd::Outcome(Ok(Vec::new())));
            }
            Some(None) if error.class() != ErrorClass::Retry => return Ok(JobEnd::Outcome(Err(error))),
            Some(None) | None => return Err(error),
        };
        let Some(attempt) = attempt.filter(|_| !failure.is_unknown_outcome() && !failure.is_in_doubt()) else {
            return Ok(JobEnd::Outcome(Err(failure.clone())));
        };
        let has_lost_key = self.has_ended_key(&record.caller).await?;
        let is_retried = has_lost_key || may_pass(failure) && attempt + 1 < ATTEMPTS_MAX;
        Ok(if is_retried { JobEnd::Retry } else { JobEnd::Outcome(Err(failure.clone())) })
    }

    async fn has_ended_key(&self, caller: &Caller) -> Result<bool> {
        match caller.key() {
            Some(key) => Ok(self.keys.ending_of(key).await?.is_some()),
            None => Ok(false),
        }
    }
}

fn may_pass(failure: &Error) -> bool {
    match failure {
        Error::Exhausted { cause, .. } => may_pass(cause),
        Error::Conflict { .. } => true,
        other => other.class() == ErrorClass::Retry,
    }
}
