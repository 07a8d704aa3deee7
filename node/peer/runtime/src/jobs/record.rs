//! The record of a job: what another peer needs to take it over, or to tell how it ended.
//!
//! It is an object in the mesh's own bucket, and changes by compare-and-set alone. So each epoch has
//! one coordinator, and each job one end. See `docs/design/takeover.md`.

pub(crate) mod epoch;
pub(crate) mod outcome;
pub(crate) mod pinned_inputs;
mod saved_requests;
pub(crate) mod session_record;
pub(crate) mod stored_answer;
pub(crate) mod title;
pub(crate) mod tombstone;
mod writer;

use std::sync::Arc;

use bytes::BytesMut;
use futures::TryStreamExt;
use serde::{Deserialize, Serialize};
use shoal_cluster::common::node::Node;
use shoal_objects::metadata::Metadata;
use shoal_objects::metadata::conditional_write::PutCondition;
use shoal_objects::metadata::system_record::SystemRecord;
use shoal_objects::objects::Objects;
use shoal_objects::objects::unpublished::UnpublishedObject;
use shoal_stored::{Kind, Stored};
use shoal_types::{
    Caller, Error, Etag, JobDetails, JobGraph, JobId, JobOptions, JobPlan, JobState, JobSummary, JobTerms, JobWait,
    JobWork, Key, KeyLabel, Manifest, ObjectEntry, ObjectName, PeerId, ProgramReport, Result,
};

use crate::jobs::answer::AnswerEncoding;
use crate::jobs::record::outcome::{DOUBTED_KEEP_MS, needs_receipt};
use crate::jobs::record::stored_answer::StoredAnswer;
use crate::jobs::record::title::without_url_secrets;

pub(crate) use self::writer::{RecordWriteOutcome, RecordWriter};

/// The folder of the records.
pub(super) const RECORDS: &str = SystemRecord::Job.prefix();

/// The bytes of a job's id that name its record. They follow from the request's id.
pub(super) const KEY_BYTES: usize = 7;

/// The ETag of an ended job's record ends in this and its expiry, so a listing tells both.
pub(super) const UNTIL: &str = "-until-";

/// It comes before that if the record leaves a tombstone.
const REMEMBERED: &str = "-remembered";

#[derive(Debug, Clone, Serialize, Deserialize)]
pub(crate) struct JobRecord {
    pub(crate) job: JobId,
    pub(crate) options: JobOptions,
    /// Tells a repeated request from another one with the same id.
    #[serde(with = "serde_bytes")]
    pub(crate) digest: [u8; 32],
    pub(crate) submitted_ms: u64,
    /// Whether it is a write or detached. Then it is recorded before it begins, and its answer is stored.
    pub(crate) is_durable: bool,
    /// It holds for every coordinator and reader, since an answer is resumed only if its bytes are the same.
    pub(crate) answer_encoding: AnswerEncoding,
    pub(crate) coordinator: PeerId,
    /// The number of coordinators before this one.
    pub(crate) epoch: u32,
    pub(crate) progress: JobProgress,
    /// The release that has encoded the work. Other releases can read only SQL.
    pub(crate) release: String,
    /// With the rights that it had then.
    pub(crate) caller: Caller,
    /// The first job of the request, if this one repeats a write whose outcome was unknown.
    pub(crate) repeats: Option<FirstRun>,
    pub(crate) terms: Arc<JobTerms>,
    /// Whether it is an ended write whose request may be repeated after the record's expiry. Listings see it in the ETag.
    pub(crate) is_remembered: bool,
    /// Whether it was stopped because its client had left.
    pub(crate) is_abandoned: bool,
    /// Whether a cancellation has left its outcome unknown.
    pub(crate) is_cancelled: bool,
}

impl Stored for JobRecord {
    const KIND: Kind = Kind::JobRecord;
}

/// The first job of a request. A write's transaction has its id from it.
#[derive(Debug, Clone, Copy, Serialize, Deserialize)]
pub(crate) struct FirstRun {
    pub(crate) job: JobId,
    pub(crate) submitted_ms: u64,
}

#[derive(Debug, Clone, Serialize, Deserialize)]
pub(crate) enum JobProgress {
    /// `tries` successors have begun to plan it, the last one at `began_ms`.
    Planning {
        work: Arc<JobWork>,
        tries: u32,
        began_ms: u64,
    },
    /// `version` is that of the peers that can run the plan.
    Running {
        work: Arc<JobWork>,
        plan: Arc<JobPlan>,
        number: u32,
        version: String,
    },
    Ended(Arc<JobEnding>),
}

/// How a job has ended.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub(crate) struct JobEnding {
    pub(crate) details: JobDetails,
    pub(crate) report: ProgramReport,
    /// The error for its followers; `None` if it is done.
    pub(crate) failure: Option<Error>,
    pub(crate) answer: Option<StoredAnswer>,
    /// The key that has submitted it. Only the coordinator's own copy has it.
    #[serde(skip)]
    pub(crate) key: Option<KeyLabel>,
    /// Empty except in the coordinator's own copy.
    #[serde(skip)]
    pub(crate) graph: JobGraph,
}

impl JobRecord {
    pub(crate) fn first_run(&self) -> FirstRun {
        self.repeats.unwrap_or(FirstRun { job: self.job, submitted_ms: self.submitted_ms })
    }

    /// Whether it is a write that has ended with an unknown outcome.
    pub(crate) fn is_unsettled(&self) -> bool {
        self.ending().and_then(|ending| ending.failure.as_ref()).is_some_and(Error::is_unknown_outcome)
    }

    pub(crate) fn key(&self) -> Option<KeyLabel> {
        self.caller.key().map(Key::label)
    }

    pub(crate) fn work(&self) -> Option<&Arc<JobWork>> {
        match &self.progress {
            JobProgress::Planning { work, .. } | JobProgress::Running { work, .. } => Some(work),
            JobProgress::Ended(_) => None,
        }
    }

    pub(crate) fn ending(&self) -> Option<&Arc<JobEnding>> {
        match &self.progress {
            JobProgress::Ended(ending) => Some(ending),
            JobProgress::Planning { .. } | JobProgress::Running { .. } => None,
        }
    }

    pub(crate) fn is_expired(&self, now_ms: u64) -> bool {
        self.kept_until_ms().is_some_and(|until| until <= now_ms)
    }

    fn kept_until_ms(&self) -> Option<u64> {
        let until = self.ending()?.details.kept_until_ms?;
        let at_least = if self.awaits_receipt() { self.submitted_ms.saturating_add(DOUBTED_KEEP_MS) } else { 0 };
        Some(until.max(at_least))
    }

    /// Whether it is a write that is done, of which its client may not have heard. A receipt sets `keep_ms`.
    pub(super) fn awaits_receipt(&self) -> bool {
        self.is_durable && needs_receipt(&self.options) && self.ending().is_some_and(|it| it.failure.is_none())
    }

    /// The job as far as its record tells: without the progress that only a coordinator knows.
    pub(crate) fn details(&self, now_ms: u64) -> JobDetails {
        let (work, state) = match &self.progress {
            JobProgress::Ended(ending) => {
                return JobDetails { kept_until_ms: self.kept_until_ms(), ..ending.details.clone() };
            }
            JobProgress::Planning { work, .. } => (work, JobState::Planning),
            JobProgress::Running { work, .. } => (work, JobState::Running),
        };
        let summary = JobSummary {
            id: self.job,
            coordinator: self.coordinator,
            title: without_url_secrets(&work.title()),
            state,
            submitted_ms: self.submitted_ms,
            elapsed_ms: now_ms.saturating_sub(self.submitted_ms),
            stages: Vec::new(),
            fingerprint: None,
            scanned_local_bytes: 0,
            scanned_remote_bytes: 0,
            fetched_bytes: 0,
            counters: Default::default(),
            events: Vec::new(),
        };
        JobDetails {
            summary,
            options: self.options,
            takeovers: self.epoch,
            runs_programs: matches!(**work, JobWork::Program(_)),
            is_query: !matches!(**work, JobWork::Program(_)),
            has_answer: false,
            kept_until_ms: None,
            waits: vec![JobWait::Takeover { coordinator: self.coordinator }],
        }
    }
}

pub(super) fn is_expired(job: &JobDetails, now_ms: u64) -> bool {
    job.kept_until_ms.is_some_and(|until| until <= now_ms)
}

/// The name of a job's record within [`RECORDS`].
pub(super) fn key_of(job: JobId) -> String {
    job.as_bytes()[..KEY_BYTES].iter().map(|byte| format!("{byte:02x}")).collect()
}

pub(super) fn name_of(job: JobId) -> Result<ObjectName> {
    ObjectName::system(&format!("{RECORDS}{}", key_of(job)))
}

/// Until when a listed record is kept; `None` while its job runs.
pub(super) fn listed_expiry(manifest: &Manifest) -> Option<u64> {
    manifest.etag.0.rsplit_once(UNTIL)?.1.parse().ok()
}

/// Whether a listed record leaves a tombstone.
pub(super) fn is_listed_as_remembered(manifest: &Manifest) -> bool {
    manifest.etag.0.contains(REMEMBERED)
}

/// The names in one page of a listing.
const LISTED_AT_ONCE: u32 = 200;

/// Reads and writes what the mesh stores of jobs: their records, answers and tombstones.
pub(crate) struct Records {
    pub(super) node: Arc<Node>,
    pub(super) metadata: Arc<Metadata>,
    pub(super) objects: Arc<Objects>,
}

impl Records {
    /// All objects in a folder of the mesh's own bucket.
    pub(crate) async fn list_system(&self, folder: &str) -> Result<Vec<ObjectEntry>> {
        let (mut all, mut more) = (Vec::<ObjectEntry>::new(), self.keeps_records());
        while more {
            let after = all.last().map(|entry| entry.name.to_string());
            let (page, has_more) = self.metadata.list_system(folder, after.as_deref(), LISTED_AT_ONCE).await?;
            more = has_more && !page.is_empty();
            all.extend(page);
        }
        Ok(all)
    }

    /// Whether jobs have records here: not where one process is all there is.
    pub(crate) fn keeps_records(&self) -> bool {
        self.node.ports.files.is_none()
    }

    /// The record of a job's request, and its version. It may be that of another run of the same request.
    pub(super) async fn read_record(&self, job: JobId) -> Result<Option<(JobRecord, Etag)>> {
        if !self.keeps_records() {
            return Ok(None);
        }
        let Some(manifest) = self.metadata.read(&name_of(job)?).await? else { return Ok(None) };
        Ok(Some((self.decode_record(&manifest).await?, manifest.etag)))
    }

    pub(super) async fn decode_record(&self, manifest: &Manifest) -> Result<JobRecord> {
        shoal_stored::decode_job_record(
            &self.objects.read(manifest, None).try_collect::<BytesMut>().await?,
            &manifest.etag,
        )
    }

    /// Puts a record that no coordinator writes any more. Returns false if the condition does not hold.
    pub(super) async fn put_record(
        &self,
        name: &ObjectName,
        record: &JobRecord,
        condition: PutCondition,
    ) -> Result<bool> {
        let stored = self.store_record(name, record).await?;
        match self.objects.name_if(name, &stored.content, condition).await {
            Ok(()) => Ok(true),
            Err(Error::Conflict { .. } | Error::NotFound { .. }) => Ok(false),
            Err(error) => Err(error),
        }
    }

    /// Stores the bytes of a record, with its ETag and without a name.
    async fn store_record(&self, name: &ObjectName, record: &JobRecord) -> Result<UnpublishedObject> {
        let mut stored = self.objects.store_unnamed_record(name, shoal_stored::encode(record)?).await?;
        if let Some(until_ms) = record.kept_until_ms() {
            let mark = if record.is_remembered { REMEMBERED } else { "" };
            stored.content.etag = Etag(format!("{}{mark}{UNTIL}{until_ms}", stored.content.etag));
        }
        Ok(stored)
    }
}
