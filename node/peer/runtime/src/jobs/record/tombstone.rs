//! Remembers the request of a write for a year, after its job has expired or was removed.
//!
//! A tombstone is the job's record without statement, events and long answer. It has a folder of its own, so sweeps
//! and listings of jobs do not grow with it. A repeated request turns it into a record again. See
//! `docs/design/takeover.md`.

use std::sync::Arc;

use shoal_objects::metadata::conditional_write::PutCondition;
use shoal_objects::metadata::system_record::SystemRecord;
use shoal_types::{Error, JobId, JobOptions, ObjectEntry, ObjectName, ProgramReport, Result};

use crate::jobs::record::stored_answer::StoredAnswer;
use crate::jobs::record::title::without_url_secrets;
use crate::jobs::record::{JobEnding, JobProgress, JobRecord, Records, key_of, listed_expiry, name_of};

/// The folder of the tombstones.
pub(crate) const TOMBSTONES: &str = SystemRecord::JobTombstone.prefix();

/// How long after its submission the request of a write is remembered.
const REMEMBERED_MS: u64 = 366 * 24 * 3_600_000;

/// How long an expired record stays before it moves to the tombstones. A submission that has just seen it unexpired
/// must not find its name free.
pub(crate) const MOVE_AFTER_MS: u64 = 600_000;

/// How often a record is restored while others change it.
const RESTORE_TRIES: u32 = 4;

/// Tombstones that are listed in one page.
const PAGE: u32 = 1_000;

impl JobRecord {
    /// Whether a repeat of its request needs it, even if it has expired.
    pub(crate) fn is_remembered_at(&self, now_ms: u64) -> bool {
        self.is_remembered && now_ms < self.remembered_until_ms()
    }

    fn remembered_until_ms(&self) -> u64 {
        self.submitted_ms.saturating_add(REMEMBERED_MS)
    }

    /// Takes the answer and the report out of the record of an ended job. Both may quote rows.
    pub(crate) fn without_answer(mut self) -> Self {
        if let JobProgress::Ended(ending) = &mut self.progress {
            let ending = Arc::make_mut(ending);
            (ending.answer, ending.details.has_answer, ending.report) = (None, false, ProgramReport::default());
        }
        self
    }

    /// Returns the tombstone that stays for as long as the request is remembered.
    pub(super) fn into_lasting_tombstone(self) -> Self {
        let until_ms = self.remembered_until_ms();
        self.into_tombstone(String::new(), until_ms)
    }

    /// Strips the record of an ended job to what a repeat needs, and gives it another expiry.
    pub(crate) fn into_tombstone(mut self, title: String, until_ms: u64) -> Self {
        if let Some(ending) = self.ending() {
            let mut ending = JobEnding::clone(ending);
            ending.answer.take_if(|answer| matches!(answer, StoredAnswer::Object(_)));
            (ending.details.has_answer, ending.details.kept_until_ms) = (ending.answer.is_some(), Some(until_ms));
            let summary = &mut ending.details.summary;
            (summary.title, summary.stages, summary.events) = (title, Vec::new(), Vec::new());
            self.progress = JobProgress::Ended(Arc::new(ending));
        }
        // It awaits no receipt, which would keep it longer.
        (self.options.keep_ms, self.is_remembered) = (Some(0), true);
        self
    }
}

impl Records {
    /// Brings back the record of an earlier run of this request, if that has expired and is remembered.
    pub(crate) async fn restore_record(&self, request: &JobRecord) -> Result<()> {
        let Some(work) = request.work().filter(|_| request.options.request_id.is_some()) else { return Ok(()) };
        for _ in 0..RESTORE_TRIES {
            let now_ms = self.node.ports.clock.wall_ms();
            // A tombstone is written before its record is deleted, so it is read after.
            let (record, etag) = self.read_record(request.job).await?.unzip();
            let earlier = match record {
                Some(record) if !record.is_expired(now_ms) => return Ok(()),
                Some(record) if record.is_remembered_at(now_ms) => Some(record),
                Some(_) | None => self.read_tombstone(request.job).await?.filter(|it| !it.is_expired(now_ms)),
            };
            let Some(earlier) = earlier else { return Ok(()) };
            if earlier.digest != request.digest {
                return Err(used_for_other_work(&earlier));
            }
            let until_ms = now_ms.saturating_add(request.options.kept_for_ms().max(JobOptions::ATTACHED_KEEP_MS));
            let restored = earlier.into_tombstone(without_url_secrets(&work.title()), until_ms);
            let condition = etag.map_or(PutCondition::IfAbsent, PutCondition::IfMatch);
            if self.put_record(&name_of(request.job)?, &restored, condition).await? {
                return Ok(());
            }
        }
        Err(self.node.not_ready("too many write the record of one job"))
    }

    /// Writes the tombstone of a listed record, which may then be deleted. Returns false if it cannot be read yet.
    pub(crate) async fn write_tombstone(&self, entry: &ObjectEntry, now_ms: u64) -> Result<bool> {
        let record = match self.decode_record(&entry.manifest).await {
            Ok(record) => record,
            Err(error) => {
                tracing::warn!(%error, record = %entry.name, "the record of a job cannot be read");
                return Ok(listed_expiry(&entry.manifest).is_some_and(|ms| ms.saturating_add(REMEMBERED_MS) <= now_ms));
            }
        };
        if !record.is_remembered_at(now_ms) {
            return Ok(true);
        }
        self.put_record(&tombstone_name(record.job)?, &record.into_lasting_tombstone(), PutCondition::Always).await
    }

    /// Deletes the tombstones that have expired. It holds one page of them at a time.
    pub(crate) async fn sweep_tombstones(&self) -> Result<()> {
        let (mut after, now_ms) = (None::<String>, self.node.time.expiry_ms());
        loop {
            let (page, has_more) = self.metadata.list_system(TOMBSTONES, after.as_deref(), PAGE).await?;
            for entry in &page {
                if listed_expiry(&entry.manifest).is_some_and(|until| until <= now_ms) {
                    self.metadata.remove_listed(entry).await?;
                }
            }
            after = page.last().map(|entry| entry.name.to_string());
            if !has_more || after.is_none() {
                return Ok(());
            }
        }
    }

    async fn read_tombstone(&self, job: JobId) -> Result<Option<JobRecord>> {
        let Some(manifest) = self.metadata.read(&tombstone_name(job)?).await? else { return Ok(None) };
        self.decode_record(&manifest).await.map(Some)
    }
}

pub(crate) fn used_for_other_work(earlier: &JobRecord) -> Error {
    let (job, has_failed) = (earlier.job, earlier.ending().is_some_and(|ending| ending.failure.is_some()));
    // A corrected script must keep its id, or its earlier writes are made again.
    let hint = match has_failed && !earlier.is_unsettled() {
        true => format!("that job has failed; to use its id again, first run: shoal job rm {job}"),
        false => "give each request an id of its own".to_owned(),
    };
    Error::invalid(format!("this request id was used for other work, by job {job}"), hint)
}

pub(super) fn tombstone_name(job: JobId) -> Result<ObjectName> {
    ObjectName::system(&format!("{TOMBSTONES}{}", key_of(job)))
}
