//! Removes the whole history of jobs: the statements, plans, errors and answers of all that have ended.

use std::collections::BTreeSet;

use futures::{StreamExt, TryStreamExt, stream};
use shoal_cluster::common::ServiceFuture;
use shoal_objects::metadata::conditional_write::PutCondition;
use shoal_types::{Etag, JobId, JobState, JobWork, ObjectEntry, Result};

use super::sweep::key_in;
use crate::jobs::Jobs;
use crate::jobs::record::stored_answer::ANSWERS;
use crate::jobs::record::tombstone::TOMBSTONES;
use crate::jobs::record::{JobRecord, RECORDS, key_of, listed_expiry};

/// Records that are handled at the same time.
const REMOVED_AT_ONCE: usize = 16;

/// Tombstones that are listed in one page.
const PAGE: u32 = 1_000;

/// What the removal of all jobs has done.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct RemovedJobs {
    pub removed: BTreeSet<JobId>,
    /// The jobs that have not ended, and those that may be statements of a script that has not.
    pub left: BTreeSet<JobId>,
}

impl Jobs {
    /// Removes all jobs that have ended. The requests of writes stay remembered, without their answers.
    pub(crate) fn remove_history(&self) -> ServiceFuture<'_, Result<RemovedJobs>> {
        Box::pin(async move {
            // An answer is stored after its record, so it is listed before.
            let answers = self.records.list_system(ANSWERS).await?;
            let mut outcome = self.remove_records().await?;
            let needed: BTreeSet<String> = outcome.left.iter().copied().map(key_of).collect();
            for answer in answers.iter().filter(|answer| key_in(answer).is_none_or(|key| !needed.contains(key))) {
                self.metadata.remove_listed(answer).await?;
            }
            self.strip_tombstones().await?;
            for job in self.recent().await {
                if matches!(job.state, JobState::Planning | JobState::Running) {
                    outcome.left.insert(job.id);
                } else if !outcome.left.contains(&job.id) {
                    self.disown(job.id);
                    self.forget_at(job.coordinator, job.id).await?;
                    outcome.removed.insert(job.id);
                }
            }
            self.kept_answers.purge_answers();
            Ok(outcome)
        })
    }

    async fn remove_records(&self) -> Result<RemovedJobs> {
        let (running, ended): (Vec<_>, Vec<_>) = self
            .records
            .list_system(RECORDS)
            .await?
            .into_iter()
            .partition(|entry| listed_expiry(&entry.manifest).is_none());
        let (mut outcome, mut script_since_ms) = (RemovedJobs::default(), u64::MAX);
        for entry in &running {
            let record = self.records.decode_record(&entry.manifest).await?;
            outcome.left.insert(record.job);
            // The next coordinator of a script reads the answers of its statements, which are detached jobs.
            if record.work().is_some_and(|work| matches!(**work, JobWork::Source { .. } | JobWork::Rust(_))) {
                script_since_ms = script_since_ms.min(record.submitted_ms);
            }
        }
        let now_ms = self.ports.clock.wall_ms();
        let remove = |entry: ObjectEntry| async move {
            let record = self.records.decode_record(&entry.manifest).await?;
            let (job, was_listed) = (record.job, !record.is_expired(now_ms));
            let is_needed = record.options.is_detached && record.submitted_ms >= script_since_ms;
            let is_removed = !is_needed && self.remove_whole(record, entry.manifest.etag).await?;
            Result::<_>::Ok((job, was_listed, is_removed))
        };
        let removals: Vec<_> = ended.into_iter().map(remove).collect();
        let mut removals = stream::iter(removals).buffer_unordered(REMOVED_AT_ONCE);
        while let Some((job, was_listed, is_removed)) = removals.try_next().await? {
            match is_removed {
                true => outcome.removed.extend(was_listed.then_some(job)),
                false => outcome.left.extend([job]),
            }
        }
        Ok(outcome)
    }

    /// Removes an ended job's record with its answer. Returns false if its request has run again meanwhile.
    async fn remove_whole(&self, record: JobRecord, etag: Etag) -> Result<bool> {
        let job = record.job;
        if self.remove_version(record.without_answer(), etag).await? {
            return Ok(true);
        }
        // A write's record changes once more, when its client has the answer.
        match self.records.read_record(job).await? {
            Some((record, etag)) if record.job == job && record.ending().is_some() => {
                self.remove_version(record.without_answer(), etag).await
            }
            other => Ok(other.is_none()),
        }
    }

    async fn strip_tombstones(&self) -> Result<()> {
        let strip = |entry: ObjectEntry| async move {
            let tombstone = self.records.decode_record(&entry.manifest).await?.without_answer();
            self.records.put_record(&entry.name, &tombstone, PutCondition::IfMatch(entry.manifest.etag)).await.map(drop)
        };
        let mut after = None::<String>;
        loop {
            let (page, has_more) = self.metadata.list_system(TOMBSTONES, after.as_deref(), PAGE).await?;
            after = page.last().map(|entry| entry.name.to_string());
            let strips: Vec<_> = page.into_iter().map(strip).collect();
            stream::iter(strips).buffer_unordered(REMOVED_AT_ONCE).try_collect::<()>().await?;
            if !has_more || after.is_none() {
                return Ok(());
            }
        }
    }
}
