//! Finds jobs anywhere in the mesh: in the memory of their coordinators, and by their records.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use futures::future::join_all;
use futures::{StreamExt, stream};
use shoal_cluster::common::ServiceFuture;
use shoal_messages::{Request, Response, TASK_ANSWER_MARK};
use shoal_types::{
    Error, ErrorClass, JobDetails, JobGraph, JobId, JobStanding, JobState, JobSummary, JobWait, KeyLabel, PeerId,
    ProgramReport, Result,
};

use crate::jobs::Jobs;
use crate::jobs::answer::{Answer, Update};
use crate::jobs::record::stored_answer::not_kept;
use crate::jobs::record::{JobEnding, RECORDS, is_expired, key_of, listed_expiry};
use crate::jobs::submission::follower::Follower;

/// Records that are read at the same time.
const READ_AT_ONCE: usize = 16;

/// How often a cancellation is sent, and the pause in between.
const CANCEL_TRIES: u32 = 100;
const CANCEL_PAUSE: Duration = Duration::from_millis(30);

/// Where a job is.
pub(crate) enum JobLocation {
    Running(PeerId),
    Ended(Arc<JobEnding>),
}

impl Jobs {
    /// A job, wherever it is coordinated or recorded.
    pub(crate) fn find(&self, job: JobId) -> ServiceFuture<'_, Result<JobDetails>> {
        Box::pin(async move {
            if let Some(details) = self.find_in_memory(job).await {
                return Ok(details);
            }
            let now_ms = self.ports.clock.wall_ms();
            let record = self.records.read_record(job).await?.map(|(record, _)| record);
            let record = record.filter(|record| record.job == job && !record.is_expired(now_ms));
            record.map(|record| record.details(now_ms)).ok_or_else(|| no_such_job(job))
        })
    }

    /// Like [`Jobs::find`]. It also asks the workers which tasks wait for a slot.
    pub(crate) async fn find_with_waits(&self, job: JobId) -> Result<JobDetails> {
        let mut details = self.find(job).await?;
        let peer_of = |wait: &JobWait| if let JobWait::Task { peer, .. } = wait { Some(*peer) } else { None };
        let peers: BTreeSet<PeerId> = details.waits.iter().filter_map(peer_of).collect();
        let ask = |peer| async move { (peer, self.call(peer, Request::WaitingTasks { job }).await) };
        for (peer, answer) in join_all(peers.into_iter().map(ask)).await {
            if let Ok(Response::WaitingTasks(waiting)) = answer
                && !waiting.is_empty()
            {
                let is_waiting = |task| waiting.iter().any(|output| output.task == task);
                details.waits.retain(
                    |wait| !matches!(wait, JobWait::Task { task, peer: on, .. } if *on == peer && is_waiting(*task)),
                );
                details.waits.push(JobWait::SlotOn { peer, tasks: waiting.len() as u32 });
            }
        }
        Ok(details)
    }

    /// The jobs that peers remember, newest first, without their events.
    pub(crate) async fn recent(&self) -> Vec<JobSummary> {
        let mut all = self.summaries().await;
        for answer in self.ask_everyone(|| Request::JobList).await {
            if let Response::Jobs(jobs) = answer {
                all.extend(jobs);
            }
        }
        // A coordinator that does not know yet that it was replaced lists the job too.
        all.sort_by_key(|job| !has_ended(&job.state));
        let mut seen = BTreeSet::new();
        all.retain(|job| seen.insert(job.id));
        all.sort_by_key(|job| Reverse(job.submitted_ms));
        all
    }

    /// Like [`Jobs::recent_with_keys`], with the newest records, as far as they can be read in time.
    pub(crate) fn recent_and_recorded(&self) -> ServiceFuture<'_, Vec<(JobSummary, Option<KeyLabel>)>> {
        Box::pin(async move {
            let mut all = self.recent_with_keys().await;
            let known: BTreeSet<String> = all.iter().map(|(job, _)| format!("{RECORDS}{}", key_of(job.id))).collect();
            let now_ms = self.ports.clock.wall_ms();
            let recorded = async {
                let mut entries = self.records.list_system(RECORDS).await?;
                entries.retain(|it| {
                    !known.contains(it.name.key()) && listed_expiry(&it.manifest).is_none_or(|ms| ms > now_ms)
                });
                entries.sort_by_key(|entry| Reverse(entry.manifest.modified_ms));
                entries.truncate(self.config.bounds.finished_jobs);
                let reads: Vec<_> = entries.iter().map(|entry| self.records.decode_record(&entry.manifest)).collect();
                Ok(stream::iter(reads).buffered(READ_AT_ONCE).collect::<Vec<_>>().await)
            };
            match self.timeout("listing the records of jobs", self.config.timing.name, recorded).await {
                Ok(records) => all.extend(
                    records
                        .iter()
                        .flatten()
                        .map(|it| (JobSummary { events: Vec::new(), ..it.details(now_ms).summary }, it.key())),
                ),
                Err(error) => tracing::warn!(%error, "only the jobs that peers remember are listed"),
            }
            all.sort_by_key(|(job, _)| Reverse(job.submitted_ms));
            all
        })
    }

    /// Follows a job to its end, and gives its stored answer.
    pub(crate) async fn result(self: &Arc<Self>, job: JobId) -> Result<Answer> {
        let details = self.find(job).await?;
        if details.summary.state == JobState::Done && !details.has_answer {
            return Err(not_kept(job));
        }
        let answer = Follower::onlooker(self, job).into_answer();
        Ok(if self.capabilities.has_engine() { refuse_task_values(answer) } else { answer })
    }

    /// Cancels a job, and waits a moment for its end. Nothing happens if it is over.
    pub(crate) fn cancel_anywhere(self: &Arc<Self>, job: JobId) -> ServiceFuture<'_, Result<()>> {
        Box::pin(async move {
            let mut outcome = Ok(());
            let deadline = self.ports.clock.now() + self.config.timing.call;
            for _ in 0..CANCEL_TRIES {
                outcome = match self.locate(job).await {
                    // It may have been removed.
                    Ok(JobLocation::Ended(it)) if is_expired(&it.details, self.ports.clock.wall_ms()) => {
                        return self.find(job).await.map(drop);
                    }
                    Ok(JobLocation::Ended(_)) => return Ok(()),
                    Ok(JobLocation::Running(peer)) => self.call(peer, Request::JobCancel { job }).await.map(drop),
                    Err(Error::NotReady { .. }) if self.cancel_stranded(job).await == Ok(true) => Ok(()),
                    Err(error) if error.class() == ErrorClass::Retry => Err(error),
                    Err(error) => return outcome.and(Err(error)),
                };
                if self.ports.clock.now() >= deadline {
                    break;
                }
                self.ports.clock.sleep(CANCEL_PAUSE).await;
            }
            outcome
        })
    }

    /// What the programs of a finished job have reported.
    pub(crate) async fn find_report(&self, job: JobId) -> Result<ProgramReport> {
        if let Some(report) = self.program_report(job) {
            return Ok(report);
        }
        for answer in self.ask_everyone(|| Request::ProgramReport { job }).await {
            if let Response::ProgramReport(Some(report)) = answer {
                return Ok(*report);
            }
        }
        let record = self.records.read_record(job).await?.map(|(record, _)| record).filter(|record| record.job == job);
        let record = record.filter(|record| !record.is_expired(self.ports.clock.wall_ms()));
        record.and_then(|record| Some(record.ending()?.report.clone())).ok_or_else(|| {
            let what = format!("there is no finished job {job} on any peer that answers");
            Error::not_found(what, "see the jobs with: shoal job ls")
        })
    }

    /// The coordinator of a job, or its end. If its coordinator is gone, this peer takes it over.
    pub(crate) async fn locate(self: &Arc<Self>, job: JobId) -> Result<JobLocation> {
        if let Some(ending) = self.ending_of(job) {
            return Ok(JobLocation::Ended(ending));
        }
        if self.standing(job) == JobStanding::Runs {
            return Ok(JobLocation::Running(self.me));
        }
        let missing = match self.records.read_record(job).await {
            Ok(Some((record, etag))) if record.job == job => {
                return match record.ending() {
                    Some(ending) => Ok(JobLocation::Ended(ending.clone())),
                    None => self.ensure_coordinator(record, etag).await.map(JobLocation::Running),
                };
            }
            Ok(_) => no_such_job(job),
            Err(error) => error,
        };
        let details = self.find_in_memory(job).await.ok_or(missing.clone())?;
        let failure = match &details.summary.state {
            JobState::Planning | JobState::Running => return Ok(JobLocation::Running(details.summary.coordinator)),
            // Only its record has the answer.
            JobState::Done if details.has_answer && missing.class() == ErrorClass::Retry => return Err(missing),
            JobState::Done => None,
            JobState::Cancelled => Some(Error::Cancelled),
            JobState::Failed(error) => Some(error.clone()),
        };
        let (report, graph) = (ProgramReport::default(), JobGraph::default());
        Ok(JobLocation::Ended(Arc::new(JobEnding { details, report, failure, answer: None, key: None, graph })))
    }

    /// The job as its latest coordinator remembers it.
    async fn find_in_memory(&self, job: JobId) -> Option<JobDetails> {
        if let Some(details) = self.details(job).await {
            return Some(details);
        }
        let mut found = BTreeMap::new();
        for answer in self.ask_everyone(|| Request::JobDetails { job }).await {
            if let Response::JobDetails(Some(details)) = answer {
                found.insert(details.takeovers, *details);
            }
        }
        found.pop_last().map(|(_, details)| details).filter(|details| !is_expired(details, self.ports.clock.wall_ms()))
    }

    pub(crate) async fn ask_everyone(&self, request: impl Fn() -> Request) -> Vec<Response> {
        let live: Vec<PeerId> = self.members.look(|table| table.live().map(|(peer, _)| peer).collect());
        join_all(live.into_iter().map(|peer| self.call(peer, request()))).await.into_iter().flatten().collect()
    }
}

/// The clients of an engine read Arrow, which the values of a Rust task are not.
fn refuse_task_values(Answer { job, is_repeated, updates }: Answer) -> Answer {
    let mut is_first = true;
    let check = move |update| match update {
        Ok(Update::Frame(frame)) if std::mem::take(&mut is_first) && frame.starts_with(TASK_ANSWER_MARK) => {
            let hint = "read them with Mesh::follow of the crate shoal-mesh, or have the job store them with store_in";
            Err(Error::invalid(format!("job {job} is done, and its results are Rust values"), hint))
        }
        other => other,
    };
    Answer { job, is_repeated, updates: updates.map(check).boxed() }
}

fn has_ended(state: &JobState) -> bool {
    !matches!(state, JobState::Planning | JobState::Running)
}

pub(crate) fn no_such_job(job: JobId) -> Error {
    let hint = "see the jobs with: shoal job ls; one that has ended is forgotten after the time of --keep";
    Error::not_found(format!("there is no job {job} on any peer that answers"), hint)
}
