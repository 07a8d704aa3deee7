//! Carries the request ids of writes through a backup. See docs/design/backups.md.

use std::sync::Arc;

use shoal_objects::metadata::conditional_write::PutCondition;
use shoal_objects::objects::backup::BackupRecord;
use shoal_types::{Error, JobGraph, JobState, Manifest, NameValue, ProgramReport, Result};

use crate::jobs::Jobs;
use crate::jobs::record::tombstone::tombstone_name;
use crate::jobs::record::{JobEnding, JobProgress, JobRecord, is_listed_as_remembered, listed_expiry};

impl Jobs {
    /// Reduces the listed record of a job to its tombstone, which has no statement. `None` if no repeat needs it.
    pub(crate) async fn saved_request(&self, listed: BackupRecord) -> Result<Option<BackupRecord>> {
        let Some(manifest) = listed.name_value()?.as_ref().and_then(NameValue::manifest).cloned() else {
            return Ok(None);
        };
        if listed_expiry(&manifest).is_some() && !is_listed_as_remembered(&manifest) {
            return Ok(None);
        }
        let mut record = match self.records.decode_record(&manifest).await {
            // A job whose record is lost cannot be found by its request here either.
            Err(Error::ChunkLost { .. }) => return Ok(None),
            record => record?,
        };
        if let Some(work) = record.work() {
            if record.options.request_id.is_none_or(|id| id.is_drawn()) || !self.is_write(work) {
                return Ok(None);
            }
            record = record.into_unsettled();
        }
        let content = shoal_stored::encode(&record.into_lasting_tombstone())?;
        let manifest = Manifest { bytes: content.len() as u64, chunks: Vec::new(), inline: Some(content), ..manifest };
        Ok(Some(BackupRecord { value: shoal_stored::encode(&NameValue::object(manifest))?, ..listed }))
    }

    /// Stores the tombstone of a request from a backup, unless the mesh has one.
    ///
    /// A write that `overlaps` the backup may or may not be in it, so a repeat looks into the log of its table.
    pub(crate) async fn restore_request(&self, saved: &Manifest, overlaps: bool) -> Result<()> {
        let record = self.records.decode_record(saved).await?;
        let record = if overlaps { record.into_unsettled().into_lasting_tombstone() } else { record };
        self.records.put_record(&tombstone_name(record.job)?, &record, PutCondition::IfAbsent).await.map(drop)
    }
}

impl JobRecord {
    fn into_unsettled(self) -> Self {
        let failure = Error::unknown_outcome("the write was under way when the backup of this mesh was taken", "");
        let mut details = self.details(self.submitted_ms);
        (details.summary.state, details.waits) = (JobState::Failed(failure.clone()), Vec::new());
        let (report, graph) = (ProgramReport::default(), JobGraph::default());
        let ending = JobEnding { details, report, failure: Some(failure), answer: None, key: None, graph };
        Self { progress: JobProgress::Ended(Arc::new(ending)), ..self }
    }
}
