//! What users are told about live names.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

use crate::{LiveKind, ObjectName, PeerId, ViewMode};

/// The answer to an append to a source.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct AppendReceipt {
    /// The number of the append that has the rows. Requests that arrive together may share one.
    pub append: u64,
    /// The rows of this request.
    pub rows: u64,
    /// The source's watermark now, in µs since the epoch.
    pub watermark_us: Option<i64>,
    /// Whether a request with this id was made before, so that nothing was added now.
    pub is_repeated: bool,
}

/// The state of a live name.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct LiveStatus {
    pub name: ObjectName,
    pub kind: LiveKind,
    pub mode: Option<ViewMode>,
    pub why_recomputed: Option<String>,
    /// Whether it is a view that computes by the rules of an earlier release.
    pub has_earlier_rules: bool,
    pub statement: String,
    /// Each name with its SQL type.
    pub columns: Vec<(String, String)>,
    pub connector: Option<String>,
    /// The log has the appends after `dropped_appends`, up to `appends`.
    pub dropped_appends: u64,
    pub appends: u64,
    /// The rows in its log; of a view without one, the kept rows; of a sink, the last row delivered.
    pub rows: u64,
    pub bytes: u64,
    pub segments: u64,
    pub runs: u64,
    /// In µs since the epoch. Of a view or sink, the least of what it has read.
    pub watermark_us: Option<i64>,
    pub late_rows: u64,
    pub inputs: Vec<InputStatus>,
    /// The rows of all inputs that wait.
    pub behind_rows: u64,
    /// About how long the oldest of them has waited.
    pub lag_ms: u64,
    pub readers: Vec<ObjectName>,
    /// A connector's place in the other system.
    pub position: BTreeMap<String, u64>,
    /// The peer that does its work.
    pub keeper: Option<PeerId>,
    pub error: Option<String>,
    pub modified_ms: u64,
}

/// How far a view or sink is in one of its inputs.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct InputStatus {
    pub name: ObjectName,
    /// The last append that it has taken in.
    pub read: u64,
    pub behind_appends: u64,
    pub behind_rows: u64,
}
