//! Turns records that are sent to a source into rows of its columns.
//!
//! ```text
//! Avro, Debezium
//!  ▼
//! JSON, CSV ──────▶ a text for each column ─▶ values ─┐
//! Arrow, Parquet ─▶ columns by name ────────▶ casts ──┴─▶ batches, and the bad records with their reasons
//! ```
//!
//! The parsers, and what is sniffed, are those of a query. A value is taken only if its column holds it exactly.
//! `docs/guides/streams/sql.md` and `docs/guides/streams/records.md` have the rules.

mod avro;
mod changes;
mod columnar;
mod connect;
mod csv;
mod debezium;
mod decoder;
mod envelope;
mod folders;
mod horizon;
mod intervals;
mod json;
mod logical;
mod members;
mod messages;
mod nested;
mod rules;
mod spellings;
#[cfg(test)]
mod tests;
mod unknown_fields;
mod untyped;
mod values;

use arrow::array::{Array, ArrayRef, BooleanArray, RecordBatch};
use arrow::compute::filter;
use arrow::datatypes::{FieldRef, SchemaRef};
use arrow::error::ArrowError;
use bytes::Bytes;
use futures::executor::block_on_stream;
use futures::stream::{self, StreamExt};
use shoal_arrow::allowance;
use shoal_arrow::batches::BATCH_ROWS;
use shoal_formats::detection::{append_by_query, container_of_head, format_of_head};
use shoal_formats::encoding::Encoding;
use shoal_ports::{Envelope, Record, Records, RejectedRecord};
use shoal_types::{Error, Format, Result};

use self::changes::{EventNote, EventNotes};
use self::envelope::EnvelopeValues;
use self::rules::ValueRules;
use self::spellings::FileSpellings;
use self::values::{RowFaults, ValueText};
use crate::scan::Compression;

pub use self::changes::PartialRow;
pub use self::horizon::Horizon;
pub use self::nested::parse_json_texts;
pub use self::rules::{ByteSpelling, KeyFormat, MessageContent, MetadataItem, RecordRules};
pub use self::unknown_fields::{FieldCounter, UnknownFields};
pub use self::values::can_take;

/// The rows of one call take at most this many bytes, and so do its records when they are unpacked.
const BYTES_MAX: u64 = 256 << 20;

/// Records and their rows are in memory together.
const COPIES: u64 = 2;

/// A file with more bad records is refused as a whole.
const REJECTED_MAX: usize = 100_000;

/// A bad record is kept up to this many bytes.
const RECORD_BYTES_KEPT: usize = 16 << 10;

/// The source that takes the records.
#[derive(Debug, Clone)]
pub struct IntakeTarget<'a> {
    pub name: String,
    /// The path of the file that has the records; empty if there is none.
    pub path: String,
    pub schema: SchemaRef,
    /// The places of its primary key in `schema`, which then begins with `_deleted`.
    pub key: Vec<usize>,
    pub unknown_fields: UnknownFields<'a>,
    pub horizon: Option<Horizon>,
    pub rules: RecordRules,
}

/// The good records as rows, and the bad ones in their order.
#[derive(Debug, Default)]
pub struct IntakeRows {
    pub batches: Vec<RecordBatch>,
    pub rejected: Vec<RejectedRecord>,
}

impl IntakeTarget<'_> {
    /// # Errors
    /// [`Error::BadData`] if the bytes are not of their format, or for the first bad record of [`Records::Pushed`].
    pub fn take_in(&self, records: &Records) -> Result<IntakeRows> {
        match records {
            Records::Pushed { format, bytes } => {
                let (taken, place) = self.take_file(*format, bytes, 0)?;
                match taken.rejected.first() {
                    None => Ok(taken),
                    Some(bad) => Err(self.bad(format!("{place} {}: {}", bad.place, bad.reason), RESEND)),
                }
            }
            Records::File { format, bytes } => match self.take_file(*format, bytes, REJECTED_MAX)? {
                (IntakeRows { rejected, .. }, place) if rejected.len() > REJECTED_MAX => {
                    let RejectedRecord { place: first, reason, .. } = &rejected[0];
                    let what = format!("more than {REJECTED_MAX} records are bad; {place} {first}: {reason}");
                    Err(self.bad(what, "compare the file with the source's columns"))
                }
                (taken, _) => Ok(taken),
            },
            Records::Messages { format, messages } => {
                let bare = |(payload, offset)| (Record { offset, payload }, Envelope::default());
                self.take_messages(*format, &messages.iter().cloned().zip(0..).map(bare).collect::<Vec<_>>())
            }
        }
    }

    /// Stops after more than `rejected_max` bad records. Also returns what the place of a record counts.
    fn take_file(&self, format: Format, bytes: &Bytes, rejected_max: usize) -> Result<(IntakeRows, &'static str)> {
        let bytes = self.unpacked(bytes)?;
        if let Some(container) = container_of_head(&bytes) {
            return Err(self.wrong_format(container));
        }
        let format = match format {
            Format::Bytes | Format::Text | Format::Gzip | Format::Zstd | Format::Bzip2 => format_of_head(&bytes),
            told => told,
        };
        let encoding = if format.is_text() { Encoding::of_bytes(&bytes) } else { Encoding::Utf8 };
        let text = encoding.decoded_whole(&bytes).ok_or_else(|| self.bad("it is no whole text".into(), RESEND))?;
        let mut rows = RecordCollector::new(self, rejected_max);
        match format {
            _ if text.is_empty() => {}
            Format::Json => {
                rows.spellings = Some(FileSpellings::new(None));
                json::read(&mut rows, &text, None)?;
            }
            Format::Csv => csv::read_file(&mut rows, &text)?,
            Format::Arrow => columnar::read_arrow(&mut rows, &bytes)?,
            Format::Parquet => columnar::read_parquet(&mut rows, &bytes)?,
            other => return Err(self.wrong_format(other.as_str())),
        }
        let rows = rows.finish()?;
        if let UnknownFields::Count(counter) = self.unknown_fields
            && format != Format::Json
        {
            counter.count_for_rows(rows.batches.iter().map(|batch| batch.num_rows() as u64).sum());
        }
        Ok((rows, if matches!(format, Format::Json | Format::Csv) { "line" } else { "row" }))
    }

    /// Decompresses a file. Any other bytes are returned as they are.
    ///
    /// # Errors
    /// [`Error::BadData`] if the file is damaged or too large.
    pub fn unpacked(&self, bytes: &Bytes) -> Result<Bytes> {
        let Some(compression) = Compression::of_magic(bytes) else { return Ok(bytes.clone()) };
        let mut plain = Vec::new();
        // Bytes in memory are never waited for.
        for piece in block_on_stream(compression.unpacked(stream::iter([Ok(bytes.clone())]).boxed(), &self.name)) {
            let kind = || format!("{compression:?}").to_lowercase();
            plain.extend_from_slice(&piece.map_err(|_| self.bad(format!("it is no whole {} file", kind()), RESEND))?);
            if plain.len() as u64 > bytes_max() {
                return Err(self.too_large());
            }
        }
        Ok(plain.into())
    }

    fn value_rules(&self) -> ValueRules<'_> {
        ValueRules { unknown_fields: self.unknown_fields, binary: self.rules.binary }
    }

    fn wrong_format(&self, format: &str) -> Error {
        let command = append_by_query("FROM '…'", &self.name);
        let hint =
            format!("send JSON lines, CSV, Arrow or Parquet, plain or compressed; or let a query read it: {command}");
        self.bad(format!("it is {format}, which a source does not take"), &hint)
    }

    fn too_large(&self) -> Error {
        let hint = allowance::hint("send them in several appends", COPIES * BYTES_MAX);
        self.bad(format!("its rows take more than {} MiB", bytes_max() >> 20), &hint)
    }

    fn bad(&self, what: String, hint: &str) -> Error {
        Error::BadData { object: format!("what was sent to '{}'", self.name), what, hint: hint.into() }
    }
}

/// Returns [`BYTES_MAX`], or less on a small peer.
fn bytes_max() -> u64 {
    allowance::file_bytes(COPIES * BYTES_MAX) / COPIES
}

const RESEND: &str = "nothing of it was appended; correct it, and send it again";

/// Collects records, and converts them a batch at a time.
struct RecordCollector<'a> {
    target: &'a IntakeTarget<'a>,
    /// For each column, the texts of the records that wait.
    texts: Vec<Vec<ValueText<'a>>>,
    /// The place and the bytes of each record that waits.
    origins: Vec<(u64, &'a [u8])>,
    /// `None` for messages, whose values must not depend on their neighbours.
    spellings: Option<FileSpellings>,
    /// That of the message that is being read.
    envelope: EnvelopeValues,
    /// What envelopes have added so far. A message may have a long header and many rows.
    envelope_bytes: usize,
    /// For those of the waiting records that are events of a database.
    events: EventNotes,
    /// `None` if the caller cannot complete them, which makes them bad.
    partial: Option<&'a mut Vec<PartialRow>>,
    taken: IntakeRows,
    bytes: usize,
    rejected_max: usize,
}

impl<'a> RecordCollector<'a> {
    fn new(target: &'a IntakeTarget<'a>, rejected_max: usize) -> Self {
        let texts = vec![Vec::new(); target.schema.fields().len()];
        Self {
            target,
            texts,
            origins: Vec::new(),
            spellings: None,
            envelope: EnvelopeValues::default(),
            envelope_bytes: 0,
            events: EventNotes::new(),
            partial: None,
            taken: IntakeRows::default(),
            bytes: 0,
            rejected_max,
        }
    }

    fn wants_more(&self) -> bool {
        self.taken.rejected.len() <= self.rejected_max
    }

    /// Adds a record: a text for each column, or what is wrong with it.
    fn push(&mut self, place: u64, record: &'a [u8], row: Result<Vec<ValueText<'a>>, String>) -> Result<()> {
        self.push_noted(place, record, row, None)
    }

    /// The same for a record that may be an event of a database.
    fn push_noted(
        &mut self,
        place: u64,
        record: &'a [u8],
        row: Result<Vec<ValueText<'a>>, String>,
        note: Option<EventNote>,
    ) -> Result<()> {
        self.envelope_bytes += self.envelope.bytes();
        if self.envelope_bytes as u64 > bytes_max() {
            return Err(self.target.too_large());
        }
        match row.and_then(|row| self.envelope.complete(row, &self.target.key)) {
            Ok(row) => {
                self.texts.iter_mut().zip(row).for_each(|(column, text)| column.push(text));
                self.events.extend(note.map(|note| (self.origins.len(), note)));
                self.origins.push((place, record));
            }
            Err(reason) => self.taken.rejected.push(RejectedRecord { place, record: kept_text(record), reason }),
        }
        if self.origins.len() >= BATCH_ROWS { self.convert() } else { Ok(()) }
    }

    fn convert(&mut self) -> Result<()> {
        let (target, origins, mut faults) = (self.target, std::mem::take(&mut self.origins), RowFaults::new());
        for (row, note) in &self.events {
            let incomplete = || note.incomplete(target).filter(|_| self.partial.is_none());
            faults.extend(note.fault.clone().or_else(incomplete).map(|why| (*row, why)));
        }
        let column = |(field, texts): (&FieldRef, &mut Vec<ValueText<'a>>)| {
            if let Some(spellings) = &mut self.spellings {
                spellings.standardize(texts, field, &mut faults);
            }
            values::parse_column(&std::mem::take(texts), field, target.value_rules(), &mut faults)
        };
        let columns = target.schema.fields().iter().zip(&mut self.texts).map(column).collect::<Result<_, _>>();
        self.accept(columns.map_err(bug)?, faults, |row| (origins[row].0, kept_text(origins[row].1)))
    }

    /// Keeps the good rows of converted columns. `origin` gives the place and the text of a row.
    fn accept(
        &mut self,
        mut columns: Vec<ArrayRef>,
        mut faults: RowFaults,
        origin: impl Fn(usize) -> (u64, String),
    ) -> Result<()> {
        folders::fill(self.target, &mut columns, &mut faults).map_err(bug)?;
        let events = std::mem::take(&mut self.events);
        let schema = changes::check_nulls(self.target, &mut columns, &events, &mut faults).map_err(bug)?;
        if let Some(horizon) = &self.target.horizon {
            horizon.check(&schema, &columns, &mut faults).map_err(bug)?;
        }
        let is_dropped = |row: &usize| !changes::is_keyed_event(self.target, &columns, &events, *row);
        let dropped: Vec<usize> = faults.keys().copied().filter(is_dropped).collect();
        let rows_before: usize = self.taken.batches.iter().map(RecordBatch::num_rows).sum();
        for (row, note) in events.into_iter().filter(|(row, _)| !faults.contains_key(row)) {
            let reason = note.incomplete(self.target).or_else(|| (!note.absent.is_empty()).then(String::new));
            if let Some((partial, reason)) = self.partial.as_mut().zip(reason) {
                let ((place, record), row) = (origin(row), rows_before + row - dropped.partition_point(|it| *it < row));
                partial.push(PartialRow {
                    row,
                    unchanged: note.unchanged,
                    absent: note.absent,
                    rejected: RejectedRecord { place, record, reason },
                });
            }
        }
        if !dropped.is_empty() {
            let rows = columns.first().map_or(0, |column| column.len());
            let is_good = BooleanArray::from_iter((0..rows).map(|row| Some(dropped.binary_search(&row).is_err())));
            columns = columns.iter().map(|column| filter(column, &is_good)).collect::<Result<_, _>>().map_err(bug)?;
        }
        for (row, reason) in faults {
            let (place, record) = origin(row);
            self.taken.rejected.push(RejectedRecord { place, record, reason });
        }
        for column in &columns {
            self.bytes += column.to_data().get_slice_memory_size().map_err(bug)?;
        }
        if self.bytes as u64 > bytes_max() {
            return Err(self.target.too_large());
        }
        let batch = RecordBatch::try_new(schema, columns).map_err(bug)?;
        self.taken.batches.extend(Some(batch).filter(|batch| batch.num_rows() > 0));
        Ok(())
    }

    fn finish(mut self) -> Result<IntakeRows> {
        self.convert()?;
        self.taken.rejected.sort_by_key(|rejected| rejected.place);
        Ok(self.taken)
    }
}

/// Returns the start of a record. What is no text is written as `\x` and hex digits.
fn kept_text(record: &[u8]) -> String {
    if record.starts_with(&[0]) || std::str::from_utf8(record).is_err() {
        return logical::bytes_text(&record[..record.len().min(RECORD_BYTES_KEPT / 2 - 1)]);
    }
    String::from_utf8_lossy(record[..record.len().min(RECORD_BYTES_KEPT)].trim_ascii()).into_owned()
}

fn bug(error: ArrowError) -> Error {
    Error::bug(format!("making rows of records: {error}"))
}
