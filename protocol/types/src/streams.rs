//! Live names: sources, materialized views and sinks. See docs/design/streams.md.

mod definition;
mod fields;
mod log;
mod status;

use std::collections::BTreeMap;

use bytes::Bytes;
use serde::{Deserialize, Serialize};

pub use self::definition::{LiveDefinition, LiveKind, LiveRef, PlannerVersion, ViewMode, WatermarkRule};
pub use self::fields::FieldUsage;
pub use self::log::{Block, Log, Mark, Segment};
pub use self::status::{AppendReceipt, InputStatus, LiveStatus};
use crate::{Caller, ChunkRef, Error, Etag, Format, Manifest, ObjectName, RequestId};

/// The value of a live name. One compare-and-set changes all of it together.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Live {
    /// Tells it from an earlier or later one of the same name.
    pub id: u64,
    /// Rises with each change.
    pub version: u64,
    pub definition: LiveDefinition,
    /// Its owner: who has created or adopted it. Its keeper works with these rights, for as long as the key is valid.
    pub creator: Caller,
    /// All names and tables that its rows come from, at any depth. A key must reach them to read it.
    pub origins: Vec<String>,
    /// The wall-clock time of the last change, in ms since the epoch. For people only.
    pub modified_ms: u64,
    /// The appends of a source, or the output of an append-only view.
    pub log: Log,
    /// The greatest event time that a source has seen, in µs since the epoch.
    pub latest_us: Option<i64>,
    /// The latest requests that appended to a source, oldest first, with the numbers of their appends.
    /// An entry that is followed by one with the same id has a digest of the rows instead.
    pub requests: Vec<(RequestId, u64)>,
    /// The views and sinks that read it. Some may have been dropped since.
    pub readers: Vec<LiveRef>,
    /// How far a view or sink has read each of [`LiveDefinition::inputs`].
    pub read: Vec<Mark>,
    /// The state of a view: its runs, oldest first. A source lists the blocks of its older request ids here.
    pub runs: Vec<Run>,
    /// What else the engine remembers from step to step, such as the version of a table. Of a source, its lag.
    pub memo: Bytes,
    /// The rows that came after their window had closed.
    pub late_rows: u64,
    /// How far a connector is in the other system. A view has its [watermark floors](Live::watermark_floors) here.
    pub position: Position,
    /// Why its keeper makes no progress, in words.
    pub error: Option<String>,
    /// Set with `error` if waiting will not help. It has no meaning without that.
    pub stop_cause: Option<StopCause>,
    /// The name that it is being moved to. It takes no other change meanwhile.
    pub moving_to: Option<ObjectName>,
}

/// Why a source, a view or a sink has stopped.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub enum StopCause {
    /// Its query keeps failing.
    Failure,
    /// The key of its owner was removed or has expired.
    EndedKey,
}

/// Kept rows of a view. Merging runs gives a run again.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
pub struct Run {
    pub blocks: Vec<Block>,
}

/// A connector's place in another system.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
pub struct Position {
    /// In the connector's own words, such as partition → offset.
    pub offsets: BTreeMap<String, u64>,
    /// What is too long for a register, such as the files that were taken.
    pub memo: Option<Manifest>,
}

impl Live {
    /// A name without rows that has read nothing.
    pub fn new(id: u64, definition: LiveDefinition) -> Self {
        Self {
            id,
            version: 0,
            creator: Caller::Owner,
            origins: Vec::new(),
            modified_ms: 0,
            log: Log::default(),
            requests: Vec::new(),
            readers: Vec::new(),
            read: vec![Mark::default(); definition.inputs.len()],
            runs: Vec::new(),
            latest_us: None,
            memo: Bytes::new(),
            late_rows: 0,
            position: Position::default(),
            error: None,
            stop_cause: None,
            moving_to: None,
            definition,
        }
    }

    /// Up to where retention has dropped its log, and so where a new reader starts.
    pub fn trimmed(&self) -> Mark {
        if self.definition.has_primary_key() { Mark::default() } else { self.log.start }
    }

    /// Whether it is a view whose rows change, and whose log has those changes. It does that only for sinks.
    pub fn logs_changes(&self) -> bool {
        self.definition.kind == LiveKind::View && self.definition.has_primary_key() && !self.readers.is_empty()
    }

    /// Where a view has gone on without an idle input: for the rows after each of these appends, the watermark of
    /// that input counts as at least this. Oldest first.
    pub fn watermark_floors(&self, input: usize) -> Vec<(u64, i64)> {
        let prefix = floor_prefix(input);
        let floor = |(key, us): (&String, &u64)| Some((key.strip_prefix(&prefix)?.parse().ok()?, us.cast_signed()));
        self.position.offsets.iter().filter_map(floor).collect()
    }

    pub fn set_watermark_floors(&mut self, input: usize, floors: &[(u64, i64)]) {
        let (prefix, entries) = (floor_prefix(input), &mut self.position.offsets);
        entries.retain(|key, _| !key.starts_with(&prefix));
        entries.extend(floors.iter().map(|(after, us)| (format!("{prefix}{after:020}"), us.cast_unsigned())));
    }

    /// Everything that it stores: segments, runs and a connector's memo.
    pub fn contents(&self) -> impl Iterator<Item = &Manifest> {
        let kept = self.runs.iter().flat_map(|run| &run.blocks);
        let blocks = self.log.segments.iter().map(|segment| &segment.block).chain(kept);
        blocks.map(|block| &block.content).chain(&self.position.memo)
    }

    /// The chunks that it keeps from garbage collection.
    pub fn chunks(&self) -> impl Iterator<Item = &ChunkRef> {
        self.contents().flat_map(|content| &content.chunks)
    }

    /// What stands for it among objects, in listings and checks: see [`Manifest::live_kind`].
    /// The ETag is the same from its creation to its removal.
    pub fn stand_in(&self) -> Manifest {
        Manifest {
            bytes: self.contents().fold(0, |bytes, content| bytes.saturating_add(content.bytes)),
            etag: Etag(format!("{}-{:016x}", self.definition.kind.as_str(), self.id)),
            md5: None,
            format: Format::Bytes,
            modified_ms: self.modified_ms,
            chunks: self.chunks().cloned().collect(),
            inline: None,
            reading: None,
        }
    }
}

fn floor_prefix(input: usize) -> String {
    format!("#floor {input} ")
}

impl Run {
    pub fn bytes(&self) -> u64 {
        self.blocks.iter().fold(0, |bytes, block| bytes.saturating_add(block.content.bytes))
    }

    pub fn rows(&self) -> u64 {
        self.blocks.iter().fold(0, |rows, block| rows.saturating_add(block.rows))
    }
}

impl Manifest {
    /// The kind of the live name that this [stands in](Live::stand_in) for; `None` for an object.
    pub fn live_kind(&self) -> Option<LiveKind> {
        LiveKind::of_etag(&self.etag.0)
    }

    /// Refuses the stand-in of a live name, which has no bytes to read, copy or replace.
    pub fn require_object(&self, name: &str) -> Result<(), Error> {
        self.live_kind().map_or(Ok(()), |kind| Err(kind.is_no_object(name)))
    }
}
