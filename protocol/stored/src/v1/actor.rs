//! The records of named actors.

use std::collections::BTreeMap;

use bytes::Bytes;
use serde::{Deserialize, Serialize};
use shoal_types::{BuildRule, RustJob};

use super::error::Error;
use super::job::ProgramNeeds;
use super::key::Caller;
use super::{prefix, whole};
use crate::{Kind, damaged};

/// A head begins with its format. Only this one is followed by an extension.
const EXTENDED_FORMAT: u8 = 3;

pub(super) type ReplyArchive = BTreeMap<[u8; 16], CallerRecord>;
pub(super) type Holds = BTreeMap<String, Hold>;

#[derive(Serialize)]
pub(super) struct UpgradedHead {
    #[serde(flatten)]
    head: Head,
    #[serde(flatten)]
    extension: Extension,
}

#[derive(Serialize, Deserialize)]
struct Head {
    id: u64,
    version: u64,
    class: ActorClass,
    owner: Caller,
    state: Bytes,
    callers: BTreeMap<[u8; 16], CallerRecord>,
    aged_at_ms: u64,
    forgotten: u64,
    senders: BTreeMap<(String, u64), u64>,
    outbox: Vec<QueuedLetter>,
    last_letter: u64,
    alarm: Option<Alarm>,
    marker: Option<Marker>,
    failure: Option<String>,
}

#[derive(Default, Serialize, Deserialize)]
struct Extension {
    state_layout: Bytes,
    archives: Vec<ArchiveRef>,
    schedule: Option<Schedule>,
    suspended_alarm: Option<Alarm>,
    jobs: BTreeMap<u64, PendingJob>,
    dead_letters: DeadLetters,
    letter_owners: BTreeMap<u64, Caller>,
    removed_ms: Option<u64>,
}

#[derive(Serialize, Deserialize)]
struct ActorClass {
    name: String,
    code: ActorCode,
}

#[derive(Serialize, Deserialize)]
enum ActorCode {
    Rust {
        version: u32,
    },
    Program {
        file: String,
        command: String,
        memory_bytes_max: u64,
        needs: ProgramNeeds,
        timeout_ms: u64,
        digest: String,
    },
    Shipped {
        version: u32,
        record: String,
        build: String,
        built_ms: u64,
        #[serde(skip_deserializing, default = "first_shipping_release")]
        release: String,
    },
}

/// No other release has stored shipped actors in this format.
fn first_shipping_release() -> String {
    "0.6.0".into()
}

#[derive(Serialize, Deserialize)]
pub(super) struct CallerRecord {
    number: u64,
    replies: Vec<Result<Bytes, Error>>,
    version: u64,
    age_ms: u64,
}

#[derive(Serialize, Deserialize)]
struct QueuedLetter {
    number: u64,
    letter: Letter,
}

#[derive(Serialize, Deserialize)]
struct Letter {
    to: String,
    class: ActorClass,
    arguments: Option<Bytes>,
    message: Bytes,
}

#[derive(Serialize, Deserialize)]
struct Alarm {
    at_ms: u64,
    owner: Caller,
}

#[derive(Serialize, Deserialize)]
struct Marker {
    due_ms: u64,
    nonce: u64,
}

#[derive(Serialize, Deserialize)]
pub(super) struct MarkerRecord {
    marker: Marker,
    class: String,
    is_rust: bool,
}

#[derive(Serialize, Deserialize)]
struct ArchiveRef {
    id: u64,
    bytes: u64,
    last_version: u64,
    age_ms: u64,
}

#[derive(Serialize, Deserialize)]
enum Schedule {
    Interval { ms: u64 },
    Cron { pattern: String, zone: String },
}

#[derive(Serialize, Deserialize)]
struct PendingJob {
    request: JobRequest,
    owner: Caller,
    attempt: u32,
    is_restored: bool,
}

#[derive(Serialize, Deserialize)]
struct JobRequest {
    spec: JobSpec,
    tag: Bytes,
}

#[derive(Serialize, Deserialize)]
#[serde(from = "StoredJobSpec")]
enum JobSpec {
    Sql { text: String, params: Option<String> },
    Script(String),
    Task(RustJob),
    Function(Bytes),
}

impl From<StoredJobSpec> for JobSpec {
    fn from(spec: StoredJobSpec) -> Self {
        match spec {
            StoredJobSpec::Sql { text, params } => Self::Sql { text, params },
            StoredJobSpec::Script(text) => Self::Script(text),
            StoredJobSpec::Task { front_end, request, title } => {
                let job = super::rust_job::upgrade(&front_end, &request, &title);
                // A malformed name fails that job when it starts. The actor's state still opens.
                Self::Task(job.unwrap_or(RustJob {
                    title,
                    task: front_end,
                    version: 0,
                    builds: BuildRule::ONE,
                    request,
                }))
            }
            StoredJobSpec::Function(function) => Self::Function(function),
        }
    }
}

#[derive(Deserialize)]
enum StoredJobSpec {
    Sql { text: String, params: Option<String> },
    Script(String),
    Task { front_end: String, request: Bytes, title: String },
    Function(Bytes),
}

#[derive(Default, Serialize, Deserialize)]
struct DeadLetters {
    entries: Vec<DeadLetter>,
    evicted: u64,
}

#[derive(Serialize, Deserialize)]
struct DeadLetter {
    id: u64,
    failed_ms: u64,
    from: String,
    to: String,
    reason: String,
    has_changed_state: Option<bool>,
    message: Option<FailedMessage>,
}

#[derive(Serialize, Deserialize)]
enum FailedMessage {
    Received { call_id: String, input: Input },
    Refused(Letter),
}

#[derive(Serialize, Deserialize)]
enum Input {
    Construct(Bytes),
    Message(Bytes),
    Alarm { at_ms: u64 },
    JobOutcome { tag: Bytes, result: Result<Vec<Bytes>, Error> },
    Function(Bytes),
}

#[derive(Serialize, Deserialize)]
pub(super) struct Hold {
    kind: HoldKind,
    prefix: String,
    renewed_ms: u64,
}

#[derive(Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
enum HoldKind {
    Jobs,
    Letters,
    Pause,
    Restore,
}

pub(super) fn upgrade_head(bytes: &[u8]) -> shoal_types::Result<UpgradedHead> {
    let kind = Kind::ActorHead;
    match prefix::<u8>(kind, bytes)?.0 {
        1..EXTENDED_FORMAT => {
            let (_, head) = whole::<(u8, Head)>(kind, bytes)?;
            Ok(UpgradedHead { head, extension: Extension::default() })
        }
        EXTENDED_FORMAT => {
            let (_, head, extension) = whole::<(u8, Head, Extension)>(kind, bytes)?;
            Ok(UpgradedHead { head, extension })
        }
        other => Err(damaged(kind, format_args!("no release has the format {other}"))),
    }
}
