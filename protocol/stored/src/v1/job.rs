//! The records of jobs.

use std::collections::BTreeMap;

use bytes::Bytes;
use serde::{Deserialize, Serialize};

use super::job_ending::JobEnding;
use super::key::{Caller, Key};
use super::name::Manifest;
use super::{Id, prefix, whole};
use crate::Kind;

/// Precedes the record of an unfinished job that is limited to some builds.
const BUILD_RULE_PREFIX: &[u8] = &[0, 0];

/// Precedes the terms of a job, which precede its record.
const TERMS_PREFIX: &[u8] = &[0];

/// Stands for the release of every record, which version 1 does not state.
const RELEASE: &str = "0.6.0 or earlier";

#[derive(Serialize)]
pub(super) struct UpgradedRecord {
    #[serde(flatten)]
    record: JobRecord,
    release: &'static str,
    caller: Caller,
    repeats: Option<FirstRun>,
    terms: JobTerms,
    is_remembered: bool,
    is_abandoned: bool,
    is_cancelled: bool,
}

#[derive(Serialize, Deserialize)]
struct JobRecord {
    job: Id,
    options: JobOptions,
    #[serde(serialize_with = "serde_bytes::serialize")]
    digest: [u8; 32],
    submitted_ms: u64,
    is_durable: bool,
    answer_encoding: AnswerEncoding,
    coordinator: Id,
    epoch: u32,
    progress: JobProgress,
}

#[derive(Serialize, Deserialize)]
struct FirstRun {
    job: Id,
    submitted_ms: u64,
}

#[derive(Serialize, Deserialize)]
pub(super) struct JobOptions {
    request_id: Option<Id>,
    is_resent: bool,
    is_detached: bool,
    priority: i32,
    timeout_ms: Option<u64>,
    keep_ms: Option<u64>,
    races_programs: bool,
}

#[derive(Default, Serialize, Deserialize)]
struct JobTerms {
    needs: ProgramNeeds,
    rows_per_task: Option<u64>,
    reuse: Option<String>,
    is_fresh: bool,
    verifies: bool,
}

#[derive(Default, Serialize, Deserialize)]
pub(super) struct ProgramNeeds {
    packages: Option<String>,
    milli_gpus: u32,
    memory_bytes: u64,
    labels: BTreeMap<String, String>,
    concurrency: Option<u32>,
}

#[derive(Serialize, Deserialize)]
enum AnswerEncoding {
    Compressed,
    Uncompressed,
}

#[derive(Serialize, Deserialize)]
enum JobProgress {
    Planning { work: Box<JobWork>, tries: u32, began_ms: u64 },
    Running { work: Box<JobWork>, plan: JobPlan, number: u32, version: String },
    Ended(Box<JobEnding>),
}

#[derive(Serialize, Deserialize)]
#[serde(from = "StoredWork")]
enum JobWork {
    Query(Query),
    Source { source: QuerySource, query: Query },
    Program(Box<ProgramWithOptions>),
    Rust(shoal_types::RustJob),
}

#[derive(Serialize)]
struct ProgramWithOptions {
    #[serde(flatten)]
    job: ProgramJob,
    options: ProgramOptions,
}

impl From<StoredWork> for JobWork {
    fn from(work: StoredWork) -> Self {
        match work {
            StoredWork::Query(query) => Self::Query(query),
            StoredWork::Source { source, query } => {
                let rust = super::rust_job::upgrade(&source.front_end, &source.bytes, &query.sql);
                rust.map_or(Self::Source { source, query }, Self::Rust)
            }
            StoredWork::Program { job, options } => Self::Program(Box::new(ProgramWithOptions { job: *job, options })),
        }
    }
}

#[derive(Deserialize)]
enum StoredWork {
    Query(Query),
    Source { source: QuerySource, query: Query },
    Program { job: Box<ProgramJob>, options: ProgramOptions },
}

#[derive(Serialize, Deserialize)]
struct Query {
    sql: String,
    task_memory_bytes: u64,
    tables: BTreeMap<String, String>,
}

#[derive(Serialize, Deserialize)]
struct QuerySource {
    front_end: String,
    bytes: Bytes,
}

#[derive(Serialize, Deserialize)]
struct ProgramJob {
    title: Option<String>,
    input: ProgramInput,
    map: String,
    combine: Option<String>,
    reduce: Option<String>,
    reducers: Option<u32>,
    files: Vec<ProgramFile>,
    limits: ProgramLimits,
    output: Option<ProgramOutput>,
    task_memory_bytes: u64,
}

#[derive(Serialize, Deserialize)]
enum ProgramInput {
    Lines(Vec<String>),
    Objects(Vec<String>),
    Each(Vec<String>),
    Query(String),
    Batches(Bytes),
}

#[derive(Serialize, Deserialize)]
struct ProgramFile {
    path: String,
    is_executable: bool,
    is_replaceable: bool,
    content: Manifest,
}

#[derive(Serialize, Deserialize)]
struct ProgramLimits {
    seconds: u64,
    memory_bytes: u64,
    output_bytes: u64,
}

#[derive(Serialize, Deserialize)]
struct ProgramOutput {
    folder: String,
    overwrites: bool,
    ending: String,
}

#[derive(Serialize, Deserialize)]
struct ProgramOptions {
    repeats_header: bool,
    keeps_going: bool,
    retries: u32,
    resumes: bool,
    collect: Option<String>,
    has_byte_lines: bool,
}

#[derive(Serialize, Deserialize)]
struct JobPlan {
    title: String,
    stages: Vec<StagePlan>,
    engine: String,
}

#[derive(Serialize, Deserialize)]
struct StagePlan {
    title: String,
    fragment: Bytes,
    partitions: u32,
    buckets: u32,
    inputs: Vec<StageInput>,
    chunks: Vec<Vec<Id>>,
}

#[derive(Serialize, Deserialize)]
enum StageInput {
    Partitioned(u32),
    Broadcast(u32),
}

pub(super) fn upgrade_record(bytes: &[u8], etag: &str) -> shoal_types::Result<UpgradedRecord> {
    let kind = Kind::JobRecord;
    let bytes = bytes.strip_prefix(BUILD_RULE_PREFIX).unwrap_or(bytes);
    let (terms, bytes) = match bytes.strip_prefix(TERMS_PREFIX) {
        Some(rest) => prefix(kind, rest)?,
        None => (JobTerms::default(), bytes),
    };
    // A key may follow the record, or else the first run and an optional key.
    let (record, repeats, key) = whole(kind, bytes)
        .map(|record| (record, None, None))
        .or_else(|_| whole(kind, bytes).map(|(record, key)| (record, None, Some(key))))
        .or_else(|_| whole(kind, bytes).map(|(record, first, key)| (record, Some(first), key)))?;
    Ok(UpgradedRecord {
        record,
        release: RELEASE,
        caller: key.map_or(Caller::Owner, |key: Key| Caller::Key(Box::new(key))),
        repeats,
        terms,
        is_remembered: etag.contains("-remembered"),
        is_abandoned: etag.contains("-abandoned"),
        is_cancelled: etag.contains("-cancelled"),
    })
}
