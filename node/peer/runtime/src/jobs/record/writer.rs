//! Writes the versions of one job's record, in their order.

use std::time::Duration;

use shoal_objects::metadata::conditional_write::PutCondition;
use shoal_types::{Error, ErrorClass, Etag, Result};
use tokio::sync::Mutex;

use super::{JobProgress, JobRecord, name_of};
use crate::jobs::record::Records;

/// How often a write is tried, as long as the time limit of a name has not passed.
const TRIES: u32 = 6;

const PAUSE: Duration = Duration::from_millis(200);

/// The outcome of a write.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum RecordWriteOutcome {
    Stored,
    /// Another coordinator has taken the job over.
    Superseded,
    /// Another run of the same request has the record.
    Taken,
}

/// The right of one coordinator to change a record.
#[derive(Default)]
pub(crate) struct RecordWriter(Mutex<LastVersion>);

/// The version that the next write replaces.
#[derive(Default)]
struct LastVersion {
    etag: Option<Etag>,
    /// Whether that version is of this job.
    is_ours: bool,
    step: (u8, u32),
}

impl RecordWriter {
    /// For a successor, which has read this version.
    pub(crate) fn after(etag: Etag) -> Self {
        Self(Mutex::new(LastVersion { etag: Some(etag), is_ours: true, step: (0, 0) }))
    }

    /// Stores the record, unless a later state of the job is stored already.
    ///
    /// # Errors
    /// Of the store. The record may have changed all the same.
    pub(crate) async fn write(&self, records: &Records, record: &JobRecord) -> Result<RecordWriteOutcome> {
        let mut last = self.0.lock().await;
        let step = match &record.progress {
            JobProgress::Planning { tries, .. } => (0, *tries),
            JobProgress::Running { number, .. } => (1, *number),
            JobProgress::Ended(_) => (2, 0),
        };
        if step < last.step {
            return Ok(RecordWriteOutcome::Stored);
        }
        last.step = step;
        let (deadline, mut tries) = (records.node.ports.clock.now() + records.node.config.timing.name, 0);
        loop {
            tries += 1;
            match last.replace(records, record).await {
                Ok(Some(written)) => return Ok(written),
                Ok(None) if tries < TRIES => {}
                Ok(None) => return Err(records.node.not_ready("too many write the record of one job")),
                Err(error) if error.class() == ErrorClass::Retry && tries < TRIES => {
                    if records.node.ports.clock.now() >= deadline {
                        return Err(error);
                    }
                    records.node.ports.clock.sleep(PAUSE).await;
                }
                Err(error) => return Err(error),
            }
        }
    }
}

impl LastVersion {
    /// One compare-and-set. `None` if it is to be tried again on the version that was found.
    async fn replace(&mut self, records: &Records, record: &JobRecord) -> Result<Option<RecordWriteOutcome>> {
        let name = name_of(record.job)?;
        let stored = records.store_record(&name, record).await?;
        let manifest = &stored.content;
        let condition = self.etag.clone().map_or(PutCondition::IfAbsent, PutCondition::IfMatch);
        let found = match records.objects.name_if(&name, manifest, condition).await {
            Ok(()) => Some((record.clone(), manifest.etag.clone())),
            Err(Error::Conflict { .. } | Error::NotFound { .. }) => records.read_record(record.job).await?,
            Err(error) => return Err(error),
        };
        match found {
            // An earlier write of unknown outcome may have been made, or this one.
            Some((there, etag)) if there.job == record.job => {
                let is_as_read = self.etag.as_ref() == Some(&etag);
                if !is_as_read && (there.epoch, there.coordinator) != (record.epoch, record.coordinator) {
                    return Ok(Some(RecordWriteOutcome::Superseded));
                }
                let is_stored = etag == manifest.etag;
                (self.etag, self.is_ours) = (Some(etag), true);
                Ok(is_stored.then_some(RecordWriteOutcome::Stored))
            }
            _ if self.is_ours => Ok(Some(RecordWriteOutcome::Superseded)),
            Some((there, _)) if !is_replaceable(&there, records.node.ports.clock.wall_ms()) => {
                Ok(Some(RecordWriteOutcome::Taken))
            }
            other => {
                self.etag = other.map(|(_, etag)| etag);
                Ok(None)
            }
        }
    }
}

/// Whether the record of an earlier run has nothing that a repeated request needs.
fn is_replaceable(record: &JobRecord, now_ms: u64) -> bool {
    record.is_expired(now_ms) && !record.is_remembered_at(now_ms)
        || !record.is_durable && record.ending().is_some_and(|ending| ending.answer.is_none())
}
