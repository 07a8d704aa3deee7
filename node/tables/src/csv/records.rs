//! Parses CSV bytes into records and fields.

use std::ops::Range;

use csv_core::{ReadRecordResult, Reader, ReaderBuilder};
use memchr::memmem;
use shoal_arrow::batches::BATCH_ROWS;

use super::Dialect;
use super::empties::{QuoteSyntax, empty_in_quotes};

/// The buffer of field ends grows by at least this many entries.
const FIELDS_STEP: usize = 1 << 10;

/// Parses a byte stream into the fields of records, however the stream is divided.
///
/// Skips blank lines and comments.
pub(crate) struct Records {
    reader: Reader,
    /// The fields' bytes, concatenated and unquoted.
    data: Vec<u8>,
    data_len: usize,
    /// The end of each field in `data`.
    ends: Vec<usize>,
    ends_len: usize,
    /// The start in `ends` and `data` of each complete record, and of the next one.
    starts: Vec<(usize, usize)>,
    /// Set if quoted empty strings differ from NULL. `quoted` then lists those fields.
    empties: Option<QuoteSyntax>,
    quoted: Vec<usize>,
    /// The raw bytes of the incomplete record.
    unended: Vec<u8>,
}

impl Records {
    pub(crate) fn new(dialect: &Dialect) -> Self {
        let mut builder = ReaderBuilder::new();
        builder.delimiter(dialect.delimiter).comment(dialect.comment);
        match dialect.quote {
            // The parser accepts both the escape character and doubled quotes.
            Some(quote) => builder.quote(quote).escape(dialect.escape.filter(|escape| *escape != quote)),
            None => builder.quoting(false),
        };
        Self {
            reader: builder.build(),
            data: Vec::new(),
            data_len: 0,
            ends: Vec::new(),
            ends_len: 0,
            starts: vec![(0, 0)],
            empties: QuoteSyntax::of(dialect),
            quoted: Vec::new(),
            unended: Vec::new(),
        }
    }

    /// Consumes bytes until it holds `max` records. Returns the number of bytes consumed.
    pub(crate) fn push(&mut self, bytes: &[u8], max: usize) -> usize {
        let (mut taken, mut begin) = (0, 0);
        let may_be_empty = self.empties.is_some_and(|empties| {
            memmem::find(bytes, &[empties.quote; 2]).is_some() || self.unended.contains(&empties.quote)
        });
        while taken < bytes.len() && self.len() < max {
            let before = self.len();
            taken += self.step(&bytes[taken..]);
            if self.len() > before {
                if may_be_empty {
                    self.note_empties(&bytes[begin..taken]);
                }
                self.unended.clear();
                begin = taken;
            }
        }
        if self.empties.is_some() {
            self.unended.extend_from_slice(&bytes[begin..taken]);
        }
        taken
    }

    /// Notes which fields of the last record are quoted empty strings. `written` is the raw record, or its tail.
    fn note_empties(&mut self, written: &[u8]) {
        let width = self.width(self.len() - 1);
        let Some(empties) = self.empties.filter(|_| width > 1) else { return };
        let first = self.starts[self.len() - 1].0;
        let quoted = &mut self.quoted;
        let mut note = |field| quoted.push(first + field);
        match self.unended.is_empty() {
            true => empty_in_quotes(written, empties, &mut note),
            false => empty_in_quotes(&[&self.unended, written].concat(), empties, &mut note),
        }
    }

    /// Ends the input. An incomplete record becomes the last record.
    pub(crate) fn finish(&mut self) {
        let before = self.len();
        // The parser may first ask for more room.
        for _ in 0..3 {
            self.step(&[]);
            if self.len() > before {
                self.note_empties(&[]);
                self.unended.clear();
                return;
            }
        }
    }

    pub(crate) fn len(&self) -> usize {
        self.starts.len() - 1
    }

    /// Returns the number of fields in a record.
    pub(crate) fn width(&self, record: usize) -> usize {
        self.starts[record + 1].0 - self.starts[record].0
    }

    /// Returns a field's bytes, which are empty if the record is too short.
    pub(crate) fn field(&self, record: usize, at: usize) -> &[u8] {
        &self.data[self.range(record, at)]
    }

    fn range(&self, record: usize, at: usize) -> Range<usize> {
        let ((first, begin), (next, _)) = (self.starts[record], self.starts[record + 1]);
        let at = first + at;
        if at >= next {
            return begin..begin;
        }
        (if at == first { begin } else { self.ends[at - 1] })..self.ends[at]
    }

    pub(crate) fn fields(&self, record: usize) -> impl Iterator<Item = &[u8]> {
        (0..self.width(record)).map(move |at| self.field(record, at))
    }

    /// Returns the complete records as text. Fails with the first record that is not UTF-8.
    pub(crate) fn texts(&self) -> Result<Texts<'_>, usize> {
        let bytes = &self.data[..self.bytes()];
        let all = std::str::from_utf8(bytes);
        let up_to = all.map_or_else(|error| error.valid_up_to(), str::len);
        // Halves of a character on both sides of a separator look like a whole one.
        let torn = |text: &str| self.ends[..self.starts[self.len()].0].iter().any(|end| !text.is_char_boundary(*end));
        match all {
            Ok(text) if !torn(text) => Ok(Texts { records: self, text }),
            _ => {
                let is_text = |record: &usize| self.fields(*record).all(|field| std::str::from_utf8(field).is_ok());
                Err((0..self.len()).find(|record| !is_text(record)).unwrap_or(up_to.min(self.len())))
            }
        }
    }

    /// Returns the size of the complete records in bytes.
    pub(crate) fn bytes(&self) -> usize {
        self.starts.last().map_or(0, |(_, end)| *end)
    }

    /// Drops the complete records and keeps the incomplete one.
    pub(crate) fn clear(&mut self) {
        let (fields, bytes) = self.starts.last().copied().unwrap_or_default();
        self.data.copy_within(bytes..self.data_len, 0);
        self.ends.copy_within(fields..self.ends_len, 0);
        self.data_len -= bytes;
        self.ends_len -= fields;
        self.starts.truncate(1);
        self.quoted.clear();
    }

    /// Calls the parser once. Returns the number of bytes consumed.
    fn step(&mut self, bytes: &[u8]) -> usize {
        if self.data.len() < self.data_len + bytes.len().max(1) {
            self.data.resize((self.data_len + bytes.len().max(1)).max(self.data.len() * 2), 0);
        }
        if self.ends.len() <= self.ends_len {
            self.ends.resize((self.ends_len + FIELDS_STEP).max(self.ends.len() * 2), 0);
        }
        let (result, read, written, ended) =
            self.reader.read_record(bytes, &mut self.data[self.data_len..], &mut self.ends[self.ends_len..]);
        self.data_len += written;
        self.ends_len += ended;
        if matches!(result, ReadRecordResult::Record) {
            // The parser counts from where the record begins.
            let (fields, begin) = self.starts.last().copied().unwrap_or_default();
            self.ends[fields..self.ends_len].iter_mut().for_each(|end| *end += begin);
            self.starts.push((self.ends_len, self.data_len));
        }
        read
    }
}

/// Records that are valid UTF-8.
pub(crate) struct Texts<'a> {
    records: &'a Records,
    text: &'a str,
}

impl Texts<'_> {
    /// Returns a field, which is empty if the record is too short.
    pub(crate) fn field(&self, record: usize, at: usize) -> &str {
        &self.text[self.records.range(record, at)]
    }

    /// Whether an empty field was written as a quoted empty string.
    pub(crate) fn is_empty_text(&self, record: usize, at: usize) -> bool {
        let Records { quoted, starts, .. } = self.records;
        !quoted.is_empty() && quoted.binary_search(&(starts[record].0 + at)).is_ok()
    }
}

/// Returns the line on which a record starts. `record` counts from 0. A record spans several lines if a quoted value
/// contains newlines.
pub(crate) fn line_of(dialect: &Dialect, text: &[u8], begins_file: bool, record: u64) -> Option<usize> {
    let mut at = if begins_file { usize::try_from(dialect.skipped_bytes).ok()? } else { 0 };
    let (mut records, mut left) = (Records::new(dialect), record);
    while left > 0 {
        at += records.push(text.get(at..)?, usize::try_from(left).unwrap_or(usize::MAX).min(BATCH_ROWS));
        if records.len() == 0 {
            return None;
        }
        left -= records.len() as u64;
        records.clear();
    }
    // Skip blank lines, and the rest of the previous line ending.
    let is_end = |byte: &u8| matches!(byte, b'\n' | b'\r');
    at += text.get(at..)?.iter().take_while(|byte| is_end(byte)).count();
    let above = &text[..at];
    let newlines = memchr::memchr_iter(b'\n', above).count();
    Some(1 + if newlines == 0 { memchr::memchr_iter(b'\r', above).count() } else { newlines })
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    fn read(text: &str, piece: usize, at_once: usize, dialect: &Dialect) -> Vec<Vec<String>> {
        let (mut records, mut all) = (Records::new(dialect), Vec::new());
        let mut take = |records: &mut Records| {
            for record in 0..records.len() {
                all.push(records.fields(record).map(|field| String::from_utf8_lossy(field).into_owned()).collect());
            }
            records.clear();
        };
        for mut piece in text.as_bytes().chunks(piece) {
            while !piece.is_empty() {
                let taken = records.push(piece, at_once);
                piece = &piece[taken..];
                take(&mut records);
            }
        }
        records.finish();
        take(&mut records);
        all
    }

    #[test]
    fn records_are_the_same_however_the_bytes_are_cut() {
        let text = "a,b\r\n\r\n\"x\ny\",\"5\"\"\"\r# no, record\n1,,\n\n\"\"\nlast";
        let dialect = Dialect { comment: Some(b'#'), ..Dialect::new(b',') };
        let wanted: [&[&str]; 5] = [&["a", "b"], &["x\ny", "5\""], &["1", "", ""], &[""], &["last"]];
        for piece in 1..=text.len() {
            for at_once in [1, 2, 9] {
                assert_eq!(read(text, piece, at_once, &dialect), wanted, "in pieces of {piece}");
            }
        }
    }

    #[test]
    fn quotes_and_escapes_are_those_of_the_dialect() {
        let dialect = Dialect { quote: Some(b'\''), escape: Some(b'\\'), ..Dialect::new(b';') };
        assert_eq!(read(r"'a;\'b';'c''d';", 3, 9, &dialect), [["a;'b", "c'd", ""]]);
        assert_eq!(read("\"a,b\"", 2, 9, &Dialect { quote: None, ..Dialect::new(b',') }), [["\"a", "b\""]]);
    }

    #[test]
    fn a_records_line_counts_the_newlines_within_quotes() {
        let text = b"a,b\n1,\"two\nlines\"\r\n\r\n3\n";
        let dialect = Dialect { skipped_bytes: 4, ..Dialect::new(b',') };
        assert_eq!(line_of(&dialect, text, true, 0), Some(2));
        assert_eq!(line_of(&dialect, text, true, 1), Some(5));
        assert_eq!(line_of(&dialect, text, false, 2), Some(5));
        assert_eq!(line_of(&dialect, b"a,b\r1,2\r3\r", true, 1), Some(3));
    }

    proptest! {
        #[test]
        fn what_is_quoted_is_read_back(rows in prop::collection::vec(prop::collection::vec("[a,\"\r\n]{0,4}", 2..4), 0..6), piece in 1usize..9) {
            let quoted = |field: &String| format!("\"{}\"", field.replace('"', "\"\""));
            let line = |row: &Vec<String>| row.iter().map(quoted).collect::<Vec<_>>().join(",") + "\n";
            let text: String = rows.iter().map(line).collect();
            prop_assert_eq!(read(&text, piece, 2, &Dialect::new(b',')), rows);
        }
    }
}
