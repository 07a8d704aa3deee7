//! Sources, materialized views and sinks.

use std::collections::BTreeMap;

use bytes::Bytes;
use serde::{Deserialize, Serialize, Serializer};

use super::Id;
use super::key::Caller;
use super::name::Manifest;

/// One of these sentences may precede the engine's JSON in a definition.
const ENGINE_PREFIXES: [&[u8]; 2] = [
    br#""this source or view needs Shoal 0.4.0: update all peers""#,
    br#""this source needs Shoal 0.5.0: update all peers""#,
];

/// Release 0.3.0 gave this to a source without the option `idle`.
const DEFAULT_IDLE_MS: u64 = 60_000;

#[derive(Serialize, Deserialize)]
pub(super) struct Live {
    id: u64,
    version: u64,
    definition: LiveDefinition,
    creator: Caller,
    origins: Vec<String>,
    modified_ms: u64,
    log: Log,
    latest_us: Option<i64>,
    requests: Vec<(Id, u64)>,
    readers: Vec<LiveRef>,
    read: Vec<Mark>,
    runs: Vec<Run>,
    memo: Bytes,
    late_rows: u64,
    position: Position,
    error: Option<String>,
    moving_to: Option<String>,
    #[serde(skip_deserializing)]
    stop_cause: Option<StopCause>,
}

#[derive(Serialize)]
enum StopCause {
    Failure,
    EndedKey,
}

#[derive(Serialize, Deserialize)]
struct LiveDefinition {
    kind: LiveKind,
    statement: String,
    schema: Bytes,
    columns: Vec<(String, String)>,
    options: BTreeMap<String, String>,
    retention_ms: Option<u64>,
    idle_ms: u64,
    watermark: Option<WatermarkRule>,
    mode: Option<ViewMode>,
    why_recomputed: Option<String>,
    inputs: Vec<LiveRef>,
    tables: Vec<String>,
    follows_tables: bool,
    engine: Bytes,
    #[serde(skip_deserializing)]
    planner_version: String,
}

/// The keys of the engine's JSON that releases 0.4.0, 0.5.0 and 0.6.0 have added, in that order.
#[derive(Default, Deserialize)]
#[serde(default)]
struct PlannerFlags {
    has_decimal_literals: bool,
    has_meanings: bool,
    has_corrections: bool,
}

#[derive(Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
enum LiveKind {
    Source,
    View,
    Sink,
}

#[derive(Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
enum ViewMode {
    Recomputed,
    Merged,
    Appended,
    Closing,
}

#[derive(Serialize, Deserialize)]
struct WatermarkRule {
    column: String,
    delay_us: i64,
}

#[derive(Serialize, Deserialize)]
struct LiveRef {
    name: String,
    id: u64,
}

#[derive(Serialize, Deserialize)]
struct Log {
    start: Mark,
    end: Mark,
    segments: Vec<Segment>,
}

#[derive(Serialize, Deserialize)]
struct Mark {
    append: u64,
    rows: u64,
    at_us: i64,
    watermark_us: Option<i64>,
}

#[derive(Serialize, Deserialize)]
struct Segment {
    before: Mark,
    end: Mark,
    is_joined: bool,
    block: Block,
}

#[derive(Serialize, Deserialize)]
struct Block {
    rows: u64,
    content: Manifest,
}

#[derive(Serialize, Deserialize)]
struct Run {
    blocks: Vec<Block>,
}

#[derive(Serialize, Deserialize)]
struct Position {
    offsets: BTreeMap<String, u64>,
    memo: Option<Manifest>,
}

#[derive(Serialize, Deserialize)]
pub(super) struct FeedState {
    behind: u64,
    behind_since_us: Option<i64>,
    set_aside: u64,
    set_aside_in_a_row: u64,
    reason: Option<String>,
}

#[derive(Serialize, Deserialize)]
pub(super) struct FileMemo {
    #[serde(serialize_with = "pack_entries")]
    entries: Vec<([u8; 16], [u8; 8])>,
}

#[derive(Serialize, Deserialize)]
pub(super) struct SlotMembers {
    sources: Vec<LiveRef>,
}

impl Live {
    /// Fills the fields that version 1 keeps in texts.
    pub(super) fn upgrade(&mut self) {
        let why = self.error.as_ref().and_then(|error| error.strip_prefix("it has stopped: "));
        self.stop_cause =
            why.map(|why| if why.contains("shoal key adopt") { StopCause::EndedKey } else { StopCause::Failure });

        let LiveDefinition { engine, planner_version, .. } = &mut self.definition;
        if let Some(prefix) = ENGINE_PREFIXES.iter().find(|prefix| engine.starts_with(prefix)) {
            *engine = engine.slice(prefix.len()..);
        }
        // The engine reports JSON that it cannot read.
        *planner_version = match serde_json::from_slice(engine).unwrap_or_default() {
            PlannerFlags { has_corrections: true, .. } => "0.6.0",
            PlannerFlags { has_meanings: true, .. } => "0.5.0",
            PlannerFlags { has_decimal_literals: true, .. } => "0.4.0",
            PlannerFlags { .. } => "0.3.0",
        }
        .into();
        if matches!(self.definition.kind, LiveKind::Source) {
            self.definition.mark_chosen_options();
        }
    }
}

impl LiveDefinition {
    /// Version 1 stores an option that the user has chosen as it stores the default, so only the statement tells.
    fn mark_chosen_options(&mut self) {
        let statement = self.statement.to_lowercase().replace(|it: char| it.is_whitespace() || it == '"', "");
        if self.watermark.is_some() && self.idle_ms == DEFAULT_IDLE_MS && !statement.contains("idle=") {
            self.idle_ms = u64::MAX;
        }
        if statement.contains("unknown_fields=")
            && let Ok(serde_json::Value::Object(mut facts)) = serde_json::from_slice(&self.engine)
        {
            facts.insert("has_chosen_unknown".into(), true.into());
            self.engine = serde_json::Value::Object(facts).to_string().into();
        }
    }
}

fn pack_entries<S: Serializer>(entries: &[([u8; 16], [u8; 8])], serializer: S) -> Result<S::Ok, S::Error> {
    let packed: Vec<u8> = entries.iter().flat_map(|(key, value)| key.iter().chain(value)).copied().collect();
    serializer.serialize_bytes(&packed)
}
