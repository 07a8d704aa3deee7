//! Errors in the records of jobs and actors. Version 1 stores no code, so it is derived from the message.

use bytes::Bytes;
use serde::{Deserialize, Serialize};

use super::Id;

/// The cause of an exhausted task is never one itself, which bounds the depth.
pub(super) type Error = ErrorWith<ErrorWith<NoCause>>;

#[derive(Serialize, Deserialize)]
pub(super) enum ErrorWith<Cause> {
    Invalid(Message),
    NotFound(Message),
    Conflict(Conflict),
    BadData { object: String, what: String, hint: String },
    OutOfMemory { what: String },
    Cancelled,
    Unreachable { peer: Id, why: String },
    NoQuorum { what: String, answered: u32, needed: u32 },
    Timeout { what: String, ms: u64 },
    Busy { peer: Id, retry_after_ms: u64 },
    StaleLayout { theirs: u64, ours: u64 },
    ChunkLost { chunk: Id },
    OutputLost { output: OutputId, holder: Id },
    DiskFull { peer: Id, free_bytes: u64, needed_bytes: u64 },
    DiskFailed { peer: Id, why: String },
    NotReady { peer: Id, why: String },
    BadFrame { what: String },
    Exhausted { task: String, attempts: u32, cause: Box<Cause> },
    Bug { what: String },
    OtherReplicas { mesh: Id, theirs: u32, wanted: u32 },
    WrongGuess { object: String, what: String, hint: String, notes: Bytes },
    Unauthenticated { what: String, hint: String },
    Forbidden { what: String, hint: String },
}

#[derive(Serialize, Deserialize)]
pub(super) enum NoCause {}

#[derive(Serialize, Deserialize)]
#[serde(from = "(String, String)")]
pub(super) struct Message {
    what: String,
    hint: String,
    code: Option<Code>,
}

#[derive(Serialize, Deserialize)]
#[serde(from = "(String, String)")]
pub(super) struct Conflict {
    name: String,
    found: String,
    code: Option<Code>,
}

#[derive(Serialize)]
struct Code(&'static str);

#[derive(Serialize, Deserialize)]
pub(super) struct OutputId {
    task: TaskId,
    attempt: u32,
}

#[derive(Serialize, Deserialize)]
pub(super) struct TaskId {
    job: Id,
    stage: u32,
    partition: u32,
}

const IN_DOUBT: &str = "whether the change was made is unknown";
const KILLED_PROCESS_HINT: &str = "the machine may have run out of memory: run fewer tasks at once, or smaller ones";

/// Each code with the ways in which its messages begin. `{}` stands for any text. The first match counts.
const CODES: &[(&str, &[&str])] = &[
    ("lost_sight_of", &["whether the change was made is unknown and cannot be told any more"]),
    ("unknown_outcome", &[IN_DOUBT]),
    ("over_quota", &["the quota is used up"]),
    ("superseded", &["another coordinator has taken it over"]),
    ("deadly_task", &["task {} takes down the peers that run it", "the statement takes down the peers"]),
    ("forgotten_promises", &["peer {} has forgotten what it promised"]),
    ("long_packets_lost", &["short messages pass, but one of {} does not"]),
    ("runs_no_programs", &["it runs no programs"]),
    ("remote_not_allowed", &["the peer is not allowed to reach '{}'"]),
    ("unknown_route", &["there is nothing at /{}"]),
    ("unknown_parameter", &["{} /{} takes no parameter '{}'"]),
    ("unknown_field", &["the body is not a query: unknown field"]),
    ("subquery_too_large", &["a subquery that should give one value gives more than {} bytes"]),
    ("syntax", &["expected {}", "Unterminated"]),
    ("undefined_table", &["there is no table {}", "there is no view {}"]),
    ("undefined_file", &["there is nothing named '{}'"]),
    ("undefined_schema", &["there is no schema {}"]),
    ("undefined_column", &["there is no column {}"]),
    ("command_not_found", &["{} ended with exit code 127"]),
    ("short_retention", &["{} keeps removed files for {} hours"]),
    ("undefined_function", &["there is no function {}", "{}No function matches the given name"]),
    ("undefined_type", &["Unsupported SQL type {}"]),
    ("undefined_time_zone", &["there is no time zone '{}'"]),
    ("undefined_savepoint", &["there is no savepoint {}"]),
    ("undefined_setting", &["there is no setting {}", "SHOW {}is not there"]),
    ("type_mismatch", &["the types {} and {} do not meet in {}"]),
    ("several_rows", &["a subquery used as a value gave more than one row"]),
    ("several_matches", &["a row of the table matches several {}"]),
    ("negative_root", &["cannot take square root"]),
    ("invalid_pattern", &["Regular expression did not compile"]),
    ("division_by_zero", &["division by zero"]),
    ("overflow", &["a result is too large for its type: {}", "a result is too large", "a sum is too large"]),
    ("null_violation", &["the value NULL does not fit the column {}, which is NOT NULL"]),
    ("too_long", &["the value '{}' is too long for the column {}"]),
    ("invalid_time", &["'{}' is no DATE", "Error parsing timestamp", "Invalid input syntax for type interval"]),
    ("invalid_text", &["the value '{}' does not fit the column {}", "'{}' is no {}"]),
    ("out_of_range", &["the {} value '{}' does not fit the column {}", "Can't cast value"]),
    ("check_violation", &["a row violates {}"]),
    ("duplicate_schema", &["the schema {} exists already"]),
    ("duplicate_name", &["the {} {} exists already"]),
    ("missing_column", &["{} has no column {}"]),
    ("ambiguous_column", &["{} may mean several columns"]),
    ("ungrouped", &["{} is neither in GROUP BY nor within an aggregate"]),
    ("read_only_transaction", &["{} changed in a read-only transaction"]),
    ("active_transaction", &["{} cannot run inside a transaction"]),
    ("not_supported", &["{} is not supported", "a transaction can change only", "{}not supported"]),
];

impl From<(String, String)> for Message {
    fn from((what, hint): (String, String)) -> Self {
        let is_killed = hint == KILLED_PROCESS_HINT && !what.starts_with(IN_DOUBT);
        Self { code: if is_killed { Some(Code("killed_process")) } else { code_of(&what) }, what, hint }
    }
}

impl From<(String, String)> for Conflict {
    fn from((name, found): (String, String)) -> Self {
        Self { code: code_of(&found), name, found }
    }
}

fn code_of(message: &str) -> Option<Code> {
    CODES.iter().find(|(_, forms)| forms.iter().any(|form| begins_as(message, form))).map(|(code, _)| Code(code))
}

fn begins_as(message: &str, form: &str) -> bool {
    let mut pieces = form.split("{}");
    let rest = pieces.next().and_then(|start| message.strip_prefix(start));
    rest.and_then(|rest| pieces.try_fold(rest, |rest, piece| Some(rest.split_once(piece)?.1))).is_some()
}
