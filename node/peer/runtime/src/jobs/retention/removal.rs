//! Removes an ended job before its time: its record, its stored answer, and what peers remember of it.

use std::time::Duration;

use shoal_cluster::common::ServiceFuture;
use shoal_messages::Request;
use shoal_objects::metadata::conditional_write::PutCondition;
use shoal_types::{Error, Etag, JobId, JobState, PeerId, Result};

use crate::jobs::Jobs;
use crate::jobs::record::stored_answer::ANSWERS;
use crate::jobs::record::tombstone::MOVE_AFTER_MS;
use crate::jobs::record::{JobRecord, key_of, name_of};

/// How often a record is read until it has the job's end, and the pause in between.
const TRIES: u32 = 30;
const PAUSE: Duration = Duration::from_millis(100);

impl Jobs {
    /// Removes a job that has ended. The request of a write stays remembered.
    pub(crate) fn remove_ended(&self, job: JobId) -> ServiceFuture<'_, Result<()>> {
        Box::pin(async move {
            let summary = self.find(job).await?.summary;
            if matches!(summary.state, JobState::Planning | JobState::Running) {
                let hint = format!("wait for it, or end it with: shoal job cancel {job}");
                return Err(Error::invalid(format!("job {job} has not ended"), hint));
            }
            self.remove_record(job).await?;
            for answer in self.records.list_system(&format!("{ANSWERS}{}/{job}-", key_of(job))).await? {
                self.metadata.remove_listed(&answer).await?;
            }
            self.disown(job);
            self.forget_at(summary.coordinator, job).await
        })
    }

    async fn remove_record(&self, job: JobId) -> Result<()> {
        for _ in 0..TRIES {
            let found = self.records.read_record(job).await?.filter(|(record, _)| record.job == job);
            let Some((record, etag)) = found else { return Ok(()) };
            if record.ending().is_some() && self.remove_version(record, etag).await? {
                return Ok(());
            }
            self.ports.clock.sleep(PAUSE).await;
        }
        Err(self.not_ready("the end of the job is not recorded yet"))
    }

    /// Returns false if the record has changed. That of a write becomes an expired tombstone, which a sweep moves.
    pub(super) async fn remove_version(&self, record: JobRecord, etag: Etag) -> Result<bool> {
        let (name, condition) = (name_of(record.job)?, PutCondition::IfMatch(etag));
        let is_done = record.ending().is_some_and(|ending| ending.failure.is_none());
        let is_attached_write = record.is_durable && !record.options.is_detached;
        if record.is_remembered || is_done && is_attached_write && record.options.request_id.is_some() {
            // It must have expired for peers whose clocks are behind, too.
            let until_ms = self.ports.clock.wall_ms().saturating_sub(MOVE_AFTER_MS / 2);
            return self.records.put_record(&name, &record.into_tombstone(String::new(), until_ms), condition).await;
        }
        match self.metadata.remove(&name, &condition.into(), true).await {
            Ok(_) => Ok(true),
            Err(Error::Conflict { .. }) => Ok(false),
            Err(error) => Err(error),
        }
    }

    pub(super) async fn forget_at(&self, coordinator: PeerId, job: JobId) -> Result<()> {
        if coordinator == self.me || !self.is_live(coordinator) {
            return Ok(());
        }
        self.call(coordinator, Request::JobForget { job }).await.map(drop)
    }
}
