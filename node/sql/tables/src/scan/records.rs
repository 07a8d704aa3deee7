//! Cuts text into records and leaves them unparsed, for a front end that has parsers of its own.

use std::sync::Arc;

use arrow::array::{ArrayBuilder, ArrayRef, BooleanArray, RecordBatch, StringViewBuilder};
use arrow::datatypes::{DataType, Field, Schema};
use arrow::error::ArrowError;
use serde::{Deserialize, Serialize};
use shoal_arrow::batches::BATCH_ROWS;

use super::BatchDecoder;

/// A batch ends early once its text has this many bytes.
const BATCH_BYTES_MAX: usize = 8 << 20;

/// Where the records of a file end, and which of them are left out.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct RecordSyntax {
    pub end: RecordEnd,
    /// Records that begin with this byte are left out.
    pub comment: Option<u8>,
    /// Whether records of whitespace alone are left out.
    pub skips_blanks: bool,
}

/// The end of a record. Only files of lines are split.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub enum RecordEnd {
    /// `\n`, `\r\n` or `\r`.
    Line,
    /// The end of a line that is not inside a quoted field.
    LineOutsideQuotes {
        delimiter: u8,
        quote: u8,
        escape: u8,
    },
    Byte(u8),
    File,
    /// `\r\n`, and neither of them alone.
    ReturnAndFeed,
}

impl RecordSyntax {
    /// The column with a record's text. Bytes that are not UTF-8 become U+FFFD.
    pub const RECORD: &str = "record";
    /// The column that is true for the first record of each file.
    pub const IS_FIRST: &str = "is_first";

    pub(crate) fn schema() -> Schema {
        let record = Field::new(Self::RECORD, DataType::Utf8View, true);
        Schema::new(vec![record, Field::new(Self::IS_FIRST, DataType::Boolean, false)])
    }
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum SyntaxState {
    RecordStart,
    FieldStart,
    Unquoted,
    Quoted,
    AfterEscape,
    AfterQuote,
    Comment,
}

pub(super) struct RecordsDecode {
    syntax: RecordSyntax,
    projection: Vec<usize>,
    place: SyntaxState,
    /// Whether the last record ended with `\r`, so that a `\n` belongs to it.
    is_after_return: bool,
    /// Whether the first record ended with `\r`. Then `\r\n` inside quotes becomes `\n`.
    has_returns: Option<bool>,
    /// Whether the next batch begins with the first record of the file.
    begins_file: bool,
    /// The bytes of the incomplete record.
    tail: Vec<u8>,
    records: StringViewBuilder,
    bytes: usize,
}

impl RecordsDecode {
    pub(super) fn new(syntax: RecordSyntax, projection: &[usize], begins_file: bool) -> Self {
        let (projection, place, records) = (projection.to_vec(), SyntaxState::RecordStart, StringViewBuilder::new());
        let (is_after_return, has_returns, tail, bytes) = (false, None, Vec::new(), 0);
        Self { syntax, projection, place, is_after_return, has_returns, begins_file, tail, records, bytes }
    }

    /// Returns the position of the byte that ends the present record.
    fn find_end(&mut self, bytes: &[u8]) -> Option<usize> {
        let (delimiter, quote, escape) = match self.syntax.end {
            RecordEnd::Line => return memchr::memchr2(b'\n', b'\r', bytes),
            RecordEnd::Byte(end) => return memchr::memchr(end, bytes),
            RecordEnd::File => return None,
            RecordEnd::ReturnAndFeed => {
                let follows_return = |at: &usize| bytes[..*at].last().or(self.tail.last()) == Some(&b'\r');
                return memchr::memchr_iter(b'\n', bytes).find(follows_return);
            }
            RecordEnd::LineOutsideQuotes { delimiter, quote, escape } => (delimiter, quote, escape),
        };
        bytes.iter().position(|&byte| {
            self.place = match self.place {
                SyntaxState::Quoted if byte == quote => SyntaxState::AfterQuote,
                SyntaxState::Quoted if byte == escape => SyntaxState::AfterEscape,
                SyntaxState::Quoted | SyntaxState::AfterEscape => SyntaxState::Quoted,
                _ if matches!(byte, b'\n' | b'\r') => SyntaxState::RecordStart,
                SyntaxState::RecordStart if Some(byte) == self.syntax.comment => SyntaxState::Comment,
                SyntaxState::Comment => SyntaxState::Comment,
                SyntaxState::RecordStart | SyntaxState::FieldStart | SyntaxState::AfterQuote if byte == quote => {
                    SyntaxState::Quoted
                }
                _ if byte == delimiter => SyntaxState::FieldStart,
                _ => SyntaxState::Unquoted,
            };
            self.place == SyntaxState::RecordStart
        })
    }

    fn add(&mut self, record: &[u8], out: &mut Vec<RecordBatch>) -> Result<(), ArrowError> {
        let is_comment = self.syntax.comment.is_some_and(|comment| record.first() == Some(&comment));
        if is_comment || self.syntax.skips_blanks && record.iter().all(|byte| *byte <= b' ') {
            return Ok(());
        }
        let has_quotes = matches!(self.syntax.end, RecordEnd::LineOutsideQuotes { .. });
        match std::str::from_utf8(record) {
            _ if has_quotes && self.has_returns == Some(true) && record.contains(&b'\r') => {
                self.records.try_append_value(String::from_utf8_lossy(record).replace("\r\n", "\n"))?;
            }
            Ok(text) => self.records.try_append_value(text)?,
            Err(_) => self.records.try_append_value(String::from_utf8_lossy(record))?,
        }
        self.bytes += record.len();
        if self.records.len() >= BATCH_ROWS || self.bytes >= BATCH_BYTES_MAX { self.flush(out) } else { Ok(()) }
    }

    fn flush(&mut self, out: &mut Vec<RecordBatch>) -> Result<(), ArrowError> {
        if self.records.is_empty() {
            return Ok(());
        }
        let begins_file = std::mem::take(&mut self.begins_file);
        let is_first: Vec<bool> = (0..self.records.len()).map(|row| begins_file && row == 0).collect();
        let columns: Vec<ArrayRef> = vec![Arc::new(self.records.finish()), Arc::new(BooleanArray::from(is_first))];
        self.bytes = 0;
        out.push(RecordBatch::try_new(Arc::new(RecordSyntax::schema()), columns)?.project(&self.projection)?);
        Ok(())
    }
}

impl BatchDecoder for RecordsDecode {
    fn push(&mut self, mut bytes: &[u8], out: &mut Vec<RecordBatch>) -> Result<(), ArrowError> {
        while !bytes.is_empty() {
            if std::mem::take(&mut self.is_after_return) {
                bytes = bytes.strip_prefix(b"\n").unwrap_or(bytes);
            }
            let Some(end) = self.find_end(bytes) else { break };
            self.has_returns.get_or_insert(bytes[end] == b'\r');
            let returns = usize::from(self.syntax.end == RecordEnd::ReturnAndFeed);
            if self.tail.is_empty() {
                self.add(&bytes[..end - returns], out)?;
            } else {
                let mut record = std::mem::take(&mut self.tail);
                record.extend_from_slice(&bytes[..end]);
                self.add(&record[..record.len() - returns], out)?;
            }
            self.is_after_return = bytes[end] == b'\r' && !matches!(self.syntax.end, RecordEnd::Byte(_));
            bytes = &bytes[end + 1..];
        }
        self.tail.extend_from_slice(bytes);
        Ok(())
    }

    fn unfinished_bytes(&self) -> usize {
        self.tail.len()
    }

    fn finish(&mut self, out: &mut Vec<RecordBatch>) -> Result<(), ArrowError> {
        let tail = std::mem::take(&mut self.tail);
        if !tail.is_empty() {
            self.add(&tail, out)?;
        }
        self.flush(out)
    }
}

#[cfg(test)]
mod tests {
    use arrow::array::AsArray;

    use super::*;

    fn check(text: &str, syntax: RecordSyntax, wanted: &[&str]) {
        for piece in 1..=text.len() {
            let (mut decoder, mut out) = (RecordsDecode::new(syntax, &[0], true), Vec::new());
            text.as_bytes().chunks(piece).for_each(|piece| decoder.push(piece, &mut out).unwrap());
            decoder.finish(&mut out).unwrap();
            let records: Vec<_> = out.iter().flat_map(|batch| batch.column(0).as_string_view()).flatten().collect();
            assert_eq!(records, wanted, "in pieces of {piece}");
        }
    }

    #[test]
    fn records_are_the_same_however_the_bytes_are_cut() {
        let lines = RecordSyntax { end: RecordEnd::Line, comment: None, skips_blanks: false };
        check("a\r\n\nb\rc", lines, &["a", "", "b", "c"]);
        check("a\n|b|", RecordSyntax { end: RecordEnd::Byte(b'|'), ..lines }, &["a\n", "b"]);
        check("a\nb\n", RecordSyntax { end: RecordEnd::File, ..lines }, &["a\nb\n"]);
        let end = RecordEnd::LineOutsideQuotes { delimiter: b',', quote: b'"', escape: b'\\' };
        let csv = RecordSyntax { end, comment: Some(b'#'), skips_blanks: true };
        check("#,\"\n5\",\"x\\\"\ny\"\r\n \n\"\"\"\n\"\n", csv, &["5\",\"x\\\"\ny\"", "\"\"\"\n\""]);
    }
}
