//! Finds the key that has submitted a job: in the memory of its coordinator, or in its record.

use std::collections::BTreeMap;

use shoal_cluster::common::ServiceFuture;
use shoal_messages::{Request, Response};
use shoal_types::{JobId, JobSummary, KeyLabel, Result};

use crate::jobs::Jobs;
use crate::jobs::submission::lookup::no_such_job;

impl Jobs {
    /// The key of a job; `None` if it was submitted without one.
    pub(crate) fn find_key(&self, job: JobId) -> ServiceFuture<'_, Result<Option<KeyLabel>>> {
        Box::pin(async move {
            if let Some((_, key)) = self.keys_here(Some(job)).pop() {
                return Ok(key);
            }
            if let Some(key) = self.keys_elsewhere(Some(job)).await.remove(&job) {
                return Ok(key);
            }
            let record = self.records.read_record(job).await?.filter(|(record, _)| record.job == job);
            record.map(|(record, _)| record.key()).ok_or_else(|| no_such_job(job))
        })
    }

    /// Like [`Jobs::recent`], each job with its key.
    pub(crate) async fn recent_with_keys(&self) -> Vec<(JobSummary, Option<KeyLabel>)> {
        let jobs = self.recent().await;
        let is_any_elsewhere = jobs.iter().any(|job| job.coordinator != self.me);
        let mut keys = if is_any_elsewhere { self.keys_elsewhere(None).await } else { BTreeMap::new() };
        keys.extend(self.keys_here(None));
        let with_key = |job: JobSummary| {
            let key = keys.remove(&job.id).flatten();
            (job, key)
        };
        jobs.into_iter().map(with_key).collect()
    }

    /// The keys of this job, or of all, as far as this peer coordinates or remembers them.
    pub(crate) fn keys_here(&self, only: Option<JobId>) -> Vec<(JobId, Option<KeyLabel>)> {
        let inner = self.inner.lock();
        let running = inner.running.iter().map(|(job, running)| (*job, &running.key));
        let finished = inner.finished.iter().map(|ending| (ending.details.summary.id, &ending.key));
        let meant = running.chain(finished).filter(|(job, _)| only.is_none_or(|only| only == *job));
        meant.map(|(job, key)| (job, key.clone())).collect()
    }

    async fn keys_elsewhere(&self, job: Option<JobId>) -> BTreeMap<JobId, Option<KeyLabel>> {
        let answers = self.ask_everyone(|| Request::JobKeys { job }).await;
        answers.into_iter().flat_map(|it| if let Response::JobKeys(keys) = it { keys } else { Vec::new() }).collect()
    }
}
