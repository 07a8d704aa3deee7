//! Reports the records that `ignore_errors` skips: each of them, or their number.

use std::sync::Arc;

use arrow::array::{ArrayRef, Int64Array, RecordBatch, StringViewArray};
use arrow::datatypes::{DataType, Field, Schema};
use arrow::error::ArrowError;
use serde::{Deserialize, Serialize};

use crate::spelling::ScannedText;

/// Describes a scan for the rejects of a table.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct RejectScan {
    pub output: RejectOutput,
    /// The encoded columns of that table, with those whose types are given and those without a known value.
    pub columns: Vec<u8>,
    pub told: Vec<String>,
    pub unseen: Vec<String>,
    pub texts: Vec<ScannedText>,
}

/// What a scan for rejects returns.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub enum RejectOutput {
    /// A row for each skipped record.
    Records,
    /// A row for each slice. It has the least of the causes, which does not depend on how a file is split.
    Counts,
}

impl RejectOutput {
    /// The columns of [`Self::Counts`].
    pub const KEPT: &str = "kept";
    pub const SKIPPED: &str = "skipped";
    pub const CAUSE: &str = "cause";

    pub(crate) fn schema(self) -> Schema {
        let text = |name: &str| Field::new(name, DataType::Utf8View, true);
        let number = |name: &str| Field::new(name, DataType::Int64, true);
        Schema::new(match self {
            Self::Records => vec![text("file"), number("line"), text("column_name"), text("error"), text("record")],
            Self::Counts => vec![number(Self::KEPT), number(Self::SKIPPED), text(Self::CAUSE)],
        })
    }
}

/// Why a record is skipped.
pub(super) struct RejectCause {
    pub column: Option<String>,
    pub what: String,
}

/// Collects the rejects of one slice, and makes the batches of the scan.
pub(super) struct RejectWriter {
    output: RejectOutput,
    projection: Vec<usize>,
    file: String,
    kept: usize,
    skipped: usize,
    least_cause: Option<String>,
    /// The line, cause and text of the records that are in no batch yet.
    records: Vec<(u64, RejectCause, String)>,
}

impl RejectWriter {
    pub(super) fn new(output: RejectOutput, projection: &[usize], file: String) -> Self {
        let projection = projection.to_vec();
        Self { output, projection, file, kept: 0, skipped: 0, least_cause: None, records: Vec::new() }
    }

    pub(super) fn lists_records(&self) -> bool {
        self.output == RejectOutput::Records
    }

    pub(super) fn count_kept(&mut self, rows: usize) {
        self.kept += rows;
    }

    /// Adds a record. `written` returns its line and its text, and is called only if records are listed.
    pub(super) fn add<'a>(&mut self, cause: RejectCause, written: impl FnOnce() -> (u64, &'a [u8])) {
        self.skipped += 1;
        if self.lists_records() {
            let (line, text) = written();
            self.records.push((line, cause, String::from_utf8_lossy(text).trim_end_matches(['\r', '\n']).into()));
        } else if self.least_cause.as_ref().is_none_or(|least| cause.what < *least) {
            self.least_cause = Some(cause.what);
        }
    }

    /// Makes a batch of the records that have been added.
    pub(super) fn flush(&mut self, out: &mut Vec<RecordBatch>) -> Result<(), ArrowError> {
        let records = std::mem::take(&mut self.records);
        if records.is_empty() {
            return Ok(());
        }
        let columns = vec![
            texts(records.iter().map(|_| Some(self.file.as_str()))),
            Arc::new(Int64Array::from_iter_values(records.iter().map(|(line, ..)| line.cast_signed()))),
            texts(records.iter().map(|(_, cause, _)| cause.column.as_deref())),
            texts(records.iter().map(|(_, cause, _)| Some(cause.what.as_str()))),
            texts(records.iter().map(|(.., text)| Some(text.as_str()))),
        ];
        self.emit(columns, out)
    }

    pub(super) fn finish(&mut self, out: &mut Vec<RecordBatch>) -> Result<(), ArrowError> {
        if self.lists_records() {
            return self.flush(out);
        }
        let number = |count: usize| Arc::new(Int64Array::from(vec![count as i64])) as ArrayRef;
        self.emit(vec![number(self.kept), number(self.skipped), texts([self.least_cause.as_deref()])], out)
    }

    fn emit(&self, columns: Vec<ArrayRef>, out: &mut Vec<RecordBatch>) -> Result<(), ArrowError> {
        out.push(RecordBatch::try_new(Arc::new(self.output.schema()), columns)?.project(&self.projection)?);
        Ok(())
    }
}

fn texts<'a>(values: impl IntoIterator<Item = Option<&'a str>>) -> ArrayRef {
    Arc::new(StringViewArray::from_iter(values))
}

/// Keeps the bytes of the CSV records that a parser holds, and counts their lines.
#[derive(Default)]
pub(super) struct WrittenRecords {
    bytes: Vec<u8>,
    /// The line, start and end of each complete record.
    records: Vec<(u64, usize, usize)>,
    /// The line and start of the incomplete record.
    started: Option<(u64, usize)>,
    lines: u64,
    is_after_return: bool,
    is_in_comment: bool,
}

impl WrittenRecords {
    /// Counts the lines of bytes that belong to no record.
    pub(super) fn skip(&mut self, bytes: &[u8]) {
        for byte in bytes {
            self.lines += u64::from(*byte == b'\r' || *byte == b'\n' && !self.is_after_return);
            self.is_after_return = *byte == b'\r';
        }
    }

    /// Takes the bytes that the parser has consumed, which end one record at most. It now holds `records`.
    pub(super) fn push(&mut self, mut bytes: &[u8], records: usize, comment: Option<u8>) {
        while let (None, [byte, rest @ ..]) = (self.started, bytes) {
            self.is_in_comment = *byte != b'\n' && (self.is_in_comment || comment == Some(*byte));
            if self.is_in_comment || matches!(byte, b'\n' | b'\r') {
                self.skip(&[*byte]);
                bytes = rest;
            } else {
                self.started = Some((self.lines + 1, self.bytes.len()));
            }
        }
        self.skip(bytes);
        self.bytes.extend_from_slice(bytes);
        while self.records.len() < records {
            let (line, start) = self.started.take().unwrap_or((self.lines, self.bytes.len()));
            self.records.push((line, start, self.bytes.len()));
        }
    }

    /// Returns the line and the text of a record.
    pub(super) fn get(&self, record: usize) -> (u64, &[u8]) {
        self.records.get(record).map_or((0, &[]), |(line, start, end)| (*line, &self.bytes[*start..*end]))
    }

    /// Drops the complete records.
    pub(super) fn clear(&mut self) {
        self.bytes.drain(..self.started.map_or(self.bytes.len(), |(_, start)| start));
        self.started = self.started.map(|(line, _)| (line, 0));
        self.records.clear();
    }
}
