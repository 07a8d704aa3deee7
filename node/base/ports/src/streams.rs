//! What the engine and its peer do for each other about live names.

use std::any::Any;
use std::sync::Arc;

use bytes::Bytes;
use futures::future::BoxFuture;
use futures::stream::{self, BoxStream};
use shoal_types::{
    Block, Error, FieldUsage, Format, JobPlan, Live, LiveDefinition, LiveKind, Mark, ObjectName, Result, Run, Segment,
};

use crate::{Envelope, FrameStream, Planning, Record};

/// The engine's part in streams. It computes rows, and the peer commits them.
pub trait LiveCompute: Send + Sync {
    /// Turns pushed bytes into rows of the source `name`.
    ///
    /// # Errors
    /// [`Error::BadData`](shoal_types::Error::BadData) with the line of the first bad record,
    /// unless those are set aside.
    fn intake(
        &self,
        name: &ObjectName,
        definition: &LiveDefinition,
        records: Records,
    ) -> BoxFuture<'static, Result<Intake>>;

    /// Like [`LiveCompute::intake`] of a [`Records::File`] that lies at `path`. Folders such as `day=2026-01-31/` give
    /// their values to the columns of their names.
    fn intake_file(
        &self,
        name: &ObjectName,
        source: Arc<Live>,
        _path: &str,
        records: Records,
    ) -> BoxFuture<'static, Result<Intake>> {
        self.intake(name, &source.definition, records)
    }

    /// Decompresses a file for a source. Any other bytes are returned as they are.
    fn decompress(&self, _: &ObjectName, _: &LiveDefinition, bytes: Bytes) -> BoxFuture<'static, Result<Bytes>> {
        Box::pin(async { Ok(bytes) })
    }

    /// The times that a view goes by. Without any, its keeper waits for rows alone.
    fn clocks(&self, _view: &LiveDefinition) -> Result<ViewClocks> {
        Ok(ViewClocks::default())
    }

    /// Like [`LiveCompute::intake`] for [`Records::Messages`], with their keys, times and schemas.
    fn intake_whole(
        &self,
        name: &ObjectName,
        source: Arc<Live>,
        format: Format,
        records: Vec<(Record, Envelope)>,
    ) -> BoxFuture<'static, Result<Intake>> {
        let messages = records.into_iter().map(|(record, _)| record.payload).collect();
        self.intake(name, &source.definition, Records::Messages { format, messages })
    }

    /// Like [`LiveCompute::intake_whole`] for a source with a primary key. An update that leaves a value out gets it
    /// from the earlier row of its key.
    fn intake_changes(
        &self,
        name: &ObjectName,
        source: Arc<Live>,
        format: Format,
        records: Vec<(Record, Envelope)>,
        _io: Arc<dyn StepIo>,
    ) -> BoxFuture<'static, Result<Intake>> {
        self.intake_whole(name, source, format, records)
    }

    /// Gives stamped rows the columns of a definition. A source may have been altered, before or since.
    fn with_columns(&self, _of: &LiveDefinition, rows: Rows) -> BoxFuture<'static, Result<Rows>> {
        Box::pin(async { Ok(rows) })
    }

    /// The rows of a segment's appends after `after`, with the hidden columns `_at`, `_append` and
    /// `_watermark` written out. `content` is that of its block.
    fn stamp(&self, segment: &Segment, content: Bytes, after: u64) -> BoxFuture<'static, Result<Rows>>;

    /// The rows of one or more streams with the same columns as one stream, in order.
    fn concat(&self, streams: Vec<Rows>) -> BoxFuture<'static, Result<Rows>>;

    /// Takes new rows into a view. `None` if its tables are unchanged and no input has moved.
    fn step(&self, step: Step, io: Arc<dyn StepIo>) -> BoxFuture<'static, Result<Option<StepOutput>>>;

    /// Merges neighbouring runs into one, without windows that have closed or expired.
    fn merge(&self, merge: Merge, io: Arc<dyn StepIo>) -> BoxFuture<'static, Result<Run>>;

    /// Keeps the last change of each key: an append has one at most. `key` is a [`LiveDefinition::primary_key`].
    fn last_changes(&self, _key: Vec<usize>, _changes: Rows) -> BoxFuture<'static, Result<Rows>> {
        Box::pin(async { Err(no_primary_keys()) })
    }

    /// Whether two streams of changes have a key in common.
    fn share_a_key(&self, _key: Vec<usize>, _changes: [Rows; 2]) -> BoxFuture<'static, Result<bool>> {
        Box::pin(async { Err(no_primary_keys()) })
    }

    /// The changes that delete the rows of a source that have not changed after the append `up_to`, some MiB at a time.
    /// Known rows that are confirmed are not deleted.
    fn deletions(
        &self,
        _: &ObjectName,
        _source: Arc<Live>,
        _up_to: u64,
        _known: Option<KnownRows>,
        _: Arc<dyn StepIo>,
    ) -> BoxStream<'static, Result<Rows>> {
        Box::pin(stream::iter([Err(no_primary_keys())]))
    }

    /// Notes the rows of a source with a primary key, before all of them come again. `None` if they are too many.
    fn known_rows(
        &self,
        _: &ObjectName,
        _source: Arc<Live>,
        _: Arc<dyn StepIo>,
    ) -> BoxFuture<'static, Result<Option<KnownRows>>> {
        Box::pin(async { Ok(None) })
    }

    /// Leaves out the changes that repeat a known row, and notes that row as confirmed.
    fn differences(&self, _: &KnownRows, changes: Rows) -> BoxFuture<'static, Result<Rows>> {
        Box::pin(async { Ok(changes) })
    }

    /// For each segment that is cleaned, its rows that are neither overwritten nor deleted in any of them,
    /// and the deletes that stay, with the hidden columns. `None` where there are none.
    fn clean(&self, _cleaning: Cleaning, _io: Arc<dyn StepIo>) -> BoxFuture<'static, Result<Vec<Option<Block>>>> {
        Box::pin(async { Err(no_primary_keys()) })
    }
}

/// What an engine has noted of the rows of a source, in a type of its own.
#[derive(Clone)]
pub struct KnownRows(Arc<dyn Any + Send + Sync>);

impl KnownRows {
    pub fn new(noted: impl Any + Send + Sync) -> Self {
        Self(Arc::new(noted))
    }

    pub fn get<T: Any>(&self) -> Result<&T> {
        self.0.downcast_ref().ok_or_else(|| Error::bug("another engine has noted these rows"))
    }
}

fn no_primary_keys() -> Error {
    Error::invalid("the engine of this peer has no primary keys", "")
}

/// The oldest segments of a log of changes, which all its readers have read.
#[derive(Debug, Clone)]
#[non_exhaustive]
pub struct Cleaning {
    pub name: ObjectName,
    pub live: Arc<Live>,
    /// How many they are.
    pub segments: usize,
    /// Deletes after this append stay, unless they are overwritten. By default all go.
    pub keeps_deletes_after: u64,
}

impl Cleaning {
    pub fn new(name: ObjectName, live: Arc<Live>, segments: usize) -> Self {
        Self { name, live, segments, keeps_deletes_after: u64::MAX }
    }
}

/// The times that a view goes by: the least of them is its own. Inputs are places in [`LiveDefinition::inputs`].
#[derive(Debug, Clone, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct ViewClocks {
    /// The inputs whose watermark counts.
    pub by_watermark: Vec<usize>,
    /// The inputs whose `_at` counts.
    pub by_arrival: Vec<usize>,
    /// Its windows end at `offset + n * step` µs, for some `(step, offset)` of these.
    pub window_ends: Vec<(i64, i64)>,
}

/// Rows in memory.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct Rows {
    pub count: u64,
    /// One whole Arrow IPC stream.
    pub bytes: Bytes,
}

/// Bytes on their way into a source.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Records {
    /// From a client: JSON lines, CSV with a header, Arrow or Parquet. A bad record refuses all.
    /// With [`Format::Bytes`] the bytes tell their format.
    Pushed { format: Format, bytes: Bytes },
    /// From a broker: JSON, or CSV without a header. Bad messages are set aside.
    Messages { format: Format, messages: Vec<Bytes> },
    /// Like `Pushed`, but bad records are set aside.
    File { format: Format, bytes: Bytes },
}

/// Pushed bytes as rows.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct Intake {
    /// Without the hidden columns.
    pub rows: Rows,
    /// The greatest value of the watermark's column, in µs since the epoch.
    pub latest_us: Option<i64>,
    pub rejected: Vec<RejectedRecord>,
    /// Empty unless a connector counts unknown fields.
    pub fields: FieldUsage,
}

/// A record that was set aside.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct RejectedRecord {
    /// The index of its message from 0, or its line or row from 1.
    pub place: u64,
    pub record: String,
    pub reason: String,
}

impl RejectedRecord {
    /// The reason of a record that empties its table. A peer obeys it where it knows which records came before.
    pub const TRUNCATES: &str = "it is a TRUNCATE, which has no order with the records of other partitions, so the \
         rows stay: remove them with DELETE FROM, or create the source again from a new snapshot";
}

/// One step of a view.
#[derive(Debug, Clone)]
pub struct Step {
    pub name: ObjectName,
    pub view: Arc<Live>,
    /// In the order of [`LiveDefinition::inputs`].
    pub inputs: Vec<StepInput>,
}

/// An input of a step. The new rows are those with `from.append < _append <= to.append`.
#[derive(Debug, Clone)]
pub struct StepInput {
    pub live: Arc<Live>,
    pub from: Mark,
    /// Never inside a segment.
    pub to: Mark,
}

/// The result of a step. The peer commits it together with the inputs' new marks.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct StepOutput {
    /// What is kept of the new rows. A run without blocks is left out.
    pub run: Run,
    /// Whether it takes the place of all earlier runs.
    pub replaces_runs: bool,
    /// Rows for the view's log, without the hidden columns. Each block becomes one append.
    pub output: Vec<Block>,
    /// The watermark of the view's log after these rows.
    pub watermark_us: Option<i64>,
    /// The late rows among the new ones.
    pub late_rows: u64,
    /// The next [`Live::memo`].
    pub memo: Bytes,
}

/// Runs of a view that are to become one.
#[derive(Debug, Clone)]
pub struct Merge {
    pub name: ObjectName,
    pub view: Arc<Live>,
    /// The inputs as they are now, for their columns.
    pub inputs: Vec<Arc<Live>>,
    /// Oldest first.
    pub runs: Vec<Run>,
}

/// What a step or a merge may ask of its peer.
pub trait StepIo: Send + Sync {
    /// Tables and chunks, as for a query.
    fn planning(&self) -> Arc<dyn Planning>;

    /// The answer of a plan, run as a job that has no record and is not listed.
    fn run(&self, plan: JobPlan) -> FrameStream;

    /// Stores rows, and keeps them until the step is committed. A block is read whole, so it
    /// should have 16 MiB at most.
    fn store(&self, rows: Rows) -> BoxFuture<'static, Result<Block>>;
}

/// Live names, as a statement sees them. Each call checks the rights of the statement's caller.
pub trait LiveStore: Send + Sync {
    /// The value of a name; `None` if it is no live name. Its chunks stay readable for the query.
    /// Find a view before its inputs: they are then at least as new as what it has read.
    fn find(&self, name: &str) -> BoxFuture<'static, Result<Option<Arc<Live>>>>;

    /// Creates a live name, and enters it among the readers of its inputs. Returns `false` if a
    /// live name of this kind is there already, unless this very statement created it.
    ///
    /// # Errors
    /// [`Error::Invalid`](shoal_types::Error::Invalid) if anything else has the name.
    fn create(&self, name: &str, definition: LiveDefinition) -> BoxFuture<'static, Result<bool>>;

    /// Gives a source the columns, options and engine's facts of `altered`, and adds its statement to the source's.
    /// Returns `false` if the source was altered since it was `seen`.
    fn alter_source(&self, name: &str, _seen: Arc<Live>, _altered: LiveDefinition) -> BoxFuture<'static, Result<bool>> {
        let refusal = Error::invalid(format!("this peer cannot alter '{name}'"), "");
        Box::pin(async { Err(refusal) })
    }

    /// Appends rows to a source, once however often the statement is planned. Returns the append's number.
    ///
    /// # Errors
    /// [`Error::Conflict`] if the rows were computed from the value `based_on`, and one of their keys has changed since.
    fn append(&self, name: &str, rows: Intake, based_on: Option<Arc<Live>>) -> BoxFuture<'static, Result<u64>>;

    /// Drops a live name, with `cascades` also all that read it. Returns whether it existed.
    ///
    /// # Errors
    /// [`Error::Invalid`](shoal_types::Error::Invalid) if it is of another kind, or has readers that stay.
    fn remove(&self, name: &str, kind: LiveKind, cascades: bool) -> BoxFuture<'static, Result<bool>>;
}
