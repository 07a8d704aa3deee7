//! The part of a job's record that says how it ended.

use std::collections::BTreeMap;

use bytes::Bytes;
use serde::{Deserialize, Serialize};

use super::Id;
use super::error::{Error, OutputId, TaskId};
use super::job::JobOptions;

#[derive(Serialize, Deserialize)]
pub(super) struct JobEnding {
    details: JobDetails,
    report: ProgramReport,
    failure: Option<Error>,
    answer: Option<StoredAnswer>,
}

#[derive(Serialize, Deserialize)]
struct JobDetails {
    summary: JobSummary,
    options: JobOptions,
    takeovers: u32,
    runs_programs: bool,
    has_answer: bool,
    kept_until_ms: Option<u64>,
    waits: Vec<JobWait>,
}

#[derive(Serialize, Deserialize)]
struct JobSummary {
    id: Id,
    coordinator: Id,
    title: String,
    state: JobState,
    submitted_ms: u64,
    elapsed_ms: u64,
    stages: Vec<StageProgress>,
    fingerprint: Option<Fingerprint>,
    scanned_local_bytes: u64,
    scanned_remote_bytes: u64,
    fetched_bytes: u64,
    events: Vec<(u64, JobEvent)>,
}

#[derive(Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
enum JobState {
    Planning,
    Running,
    Done,
    Cancelled,
    Failed(Error),
}

#[derive(Serialize, Deserialize)]
struct StageProgress {
    title: String,
    tasks: u32,
    running: u32,
    done: u32,
    reruns: u32,
}

#[derive(Serialize, Deserialize)]
struct Fingerprint {
    rows: u64,
    sum: u128,
}

#[derive(Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
enum JobEvent {
    Planned { stages: u32, tasks: u32 },
    Started { output: OutputId, peer: Id },
    Finished { output: OutputId, peer: Id, rows: u64, elapsed_ms: u64 },
    AttemptFailed { output: OutputId, peer: Id, error: Box<Error> },
    PeerLost { peer: Id, running: Vec<OutputId>, outputs: Vec<OutputId> },
    Ended { state: JobState },
}

#[derive(Serialize, Deserialize)]
enum JobWait {
    Takeover { coordinator: Id },
    Queue { ahead: u32 },
    Planning,
    Chunk { task: TaskId, chunk: Id },
    Retry { task: Option<TaskId>, error: Error },
    Peers,
    SlotOn { peer: Id, tasks: u32 },
    Task { task: TaskId, peer: Id, elapsed_ms: u64, usual_ms: Option<u64> },
    Slots { stage: u32, tasks: u32 },
    Client,
    Storing,
    Needs { stage: u32, peer: Id, fitness: Fitness },
}

#[derive(Serialize, Deserialize)]
enum Fitness {
    Ready { processes: Option<u32> },
    Preparing,
    Unfit(Error),
}

#[derive(Serialize, Deserialize)]
struct ProgramReport {
    counters: BTreeMap<(String, String), i64>,
    statuses: BTreeMap<String, u64>,
    failed: u64,
    failures: Vec<ProgramFailure>,
    retries: u64,
    skipped: u64,
    logs: u64,
    dropped: u64,
    dropped_files: Vec<String>,
    warnings: Vec<String>,
}

#[derive(Serialize, Deserialize)]
struct ProgramFailure {
    item: String,
    reason: String,
}

#[derive(Serialize, Deserialize)]
enum StoredAnswer {
    Inline(Vec<Bytes>),
    Object(String),
}
