//! Sources, materialized views and sinks.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};
use shoal_runtime::LiveReport;
use shoal_types::{InputStatus, KeyName, LiveKind, LiveStatus, ViewMode};

/// The state of a source, a materialized view or a sink.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct StreamView {
    pub name: String,
    pub kind: LiveKind,
    /// How a view is kept.
    pub mode: Option<ViewMode>,
    /// Why a view runs its whole query at each read, if it does.
    pub why_recomputed: Option<String>,
    /// Whether it is a view that computes by the rules of an earlier release.
    #[serde(default)]
    pub has_earlier_rules: bool,
    pub statement: String,
    /// Each name with its SQL type.
    pub columns: Vec<(String, String)>,
    pub connector: Option<String>,
    /// The log has the appends after `dropped_appends`, up to `appends`.
    pub dropped_appends: u64,
    pub appends: u64,
    /// The rows in its log. Of a view without a log, the kept rows; of a sink, those delivered.
    pub rows: u64,
    pub bytes: u64,
    /// In µs since the epoch.
    pub watermark_us: Option<i64>,
    pub late_rows: u64,
    pub inputs: Vec<InputStatus>,
    /// The rows of its inputs, or the records or files of its connector, that wait,
    /// and about how long the oldest of them has waited.
    pub behind_rows: u64,
    pub lag_ms: u64,
    pub readers: Vec<String>,
    /// A connector's place in the other system.
    pub position: BTreeMap<String, u64>,
    /// The id of the peer that does its work.
    pub keeper: Option<String>,
    /// Why the keeper makes no progress.
    pub error: Option<String>,
    pub modified_ms: u64,
}

/// A [`StreamView`] with its owner, and with what may hold it up.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct OwnedStreamView {
    #[serde(flatten)]
    pub stream: StreamView,
    /// The name of the key that it works for, and stops with.
    #[serde(default)]
    pub owner: Option<String>,
    /// The records that a connector has set aside, and why the last one was.
    #[serde(default)]
    pub set_aside: u64,
    #[serde(default)]
    pub set_aside_reason: Option<String>,
    /// The values that a connector has left out because no column has their field, by the field's name.
    #[serde(default)]
    pub unknown_fields: BTreeMap<String, u64>,
    /// The input that holds it up, and how.
    #[serde(default)]
    pub waits_for: Option<String>,
    /// How much of its log a database keeps for this source.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub retained_bytes: Option<u64>,
    /// The newest hundred rows of its log came after this append.
    #[serde(default)]
    pub newest_after: u64,
}

impl From<LiveReport> for OwnedStreamView {
    fn from(report: LiveReport) -> Self {
        let LiveReport {
            status,
            owner,
            set_aside,
            set_aside_reason,
            unknown_fields,
            waits_for,
            newest_after,
            retained_bytes,
            ..
        } = report;
        Self {
            set_aside,
            set_aside_reason,
            unknown_fields,
            waits_for,
            newest_after,
            retained_bytes,
            ..(status, owner).into()
        }
    }
}

impl From<(LiveStatus, Option<KeyName>)> for OwnedStreamView {
    fn from((status, owner): (LiveStatus, Option<KeyName>)) -> Self {
        Self {
            stream: status.into(),
            owner: owner.map(|name| name.to_string()),
            set_aside: 0,
            set_aside_reason: None,
            unknown_fields: BTreeMap::new(),
            waits_for: None,
            retained_bytes: None,
            newest_after: 0,
        }
    }
}

impl From<LiveStatus> for StreamView {
    fn from(status: LiveStatus) -> Self {
        Self {
            name: status.name.to_string(),
            kind: status.kind,
            mode: status.mode,
            why_recomputed: status.why_recomputed,
            has_earlier_rules: status.has_earlier_rules,
            statement: status.statement,
            columns: status.columns,
            connector: status.connector,
            dropped_appends: status.dropped_appends,
            appends: status.appends,
            rows: status.rows,
            bytes: status.bytes,
            watermark_us: status.watermark_us,
            late_rows: status.late_rows,
            inputs: status.inputs,
            behind_rows: status.behind_rows,
            lag_ms: status.lag_ms,
            readers: status.readers.iter().map(ToString::to_string).collect(),
            position: status.position,
            keeper: status.keeper.map(|peer| peer.to_string()),
            error: status.error,
            modified_ms: status.modified_ms,
        }
    }
}
