//! Parses CSV bytes into records and fields.

use std::ops::Range;

use csv_core::{ReadRecordResult, Reader, ReaderBuilder};

use super::CsvDialect;
use super::empties::{QuoteSyntax, empty_in_quotes};
use super::simple::{Boundary, SimpleSyntax};

/// One call of the general parser returns at most so many bytes and fields.
const STEP_BYTES: usize = 1 << 10;
const STEP_FIELDS: usize = 1 << 6;

/// The search for a line holds this many records at once.
const HELD_RECORDS_MAX: usize = 8192;

/// Parses a byte stream into the fields of records, however the stream is divided.
///
/// Skips comments, and blank lines unless they are rows. Simple records are kept as they were written. The general parser
/// takes the others, the first one, and those that the stream divides.
pub struct RecordParser {
    reader: Reader,
    step_data: Vec<u8>,
    step_ends: Vec<usize>,
    simple: Option<SimpleSyntax>,
    /// Whether the general parser has just ended a record.
    is_between_records: bool,
    /// The records' bytes.
    data: Vec<u8>,
    /// The end of each field in `data`.
    ends: Vec<usize>,
    /// Each complete record, and the next one.
    starts: Vec<RecordOffset>,
    /// Set if quoted empty strings differ from NULL. `quoted` then lists those fields.
    empties: Option<QuoteSyntax>,
    quoted: Vec<usize>,
    /// The raw bytes of the incomplete record.
    unended: Vec<u8>,
    /// Set if blank lines are rows.
    blank_lines: Option<BlankLines>,
    empty_text_columns: Vec<usize>,
}

/// The blank lines since the last record. They become records once another follows.
struct BlankLines {
    count: usize,
    comment: Option<u8>,
    is_in_comment: bool,
    is_in_record: bool,
    /// The last byte was `\r`, so a `\n` ends no further line.
    is_after_return: bool,
}

impl BlankLines {
    /// Consumes the blank lines and comments at the start of `bytes`, and returns their length.
    fn take(&mut self, bytes: &[u8]) -> usize {
        for (at, byte) in bytes.iter().enumerate() {
            match byte {
                _ if self.is_in_comment => self.is_in_comment = *byte != b'\n',
                b'\n' if self.is_after_return => {}
                b'\n' | b'\r' => self.count += 1,
                _ if self.comment == Some(*byte) => self.is_in_comment = true,
                _ => return at,
            }
            self.is_after_return = *byte == b'\r';
        }
        bytes.len()
    }
}

/// Where a record begins.
#[derive(Debug, Clone, Copy, Default)]
struct RecordOffset {
    field: usize,
    byte: usize,
    /// Whether it has its delimiters and quotes. Otherwise its fields are unquoted and concatenated.
    is_as_written: bool,
}

/// How a record relates to the columns of its file.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum RecordFit {
    Row,
    /// A line of whitespace, which counts as an empty line.
    Blank,
    /// It has too few fields, or too many.
    Ragged,
}

impl RecordParser {
    pub fn new(dialect: &CsvDialect) -> Self {
        let mut builder = ReaderBuilder::new();
        builder.delimiter(dialect.delimiter).comment(dialect.comment);
        match dialect.quote {
            // The parser accepts both the escape character and doubled quotes.
            Some(quote) => builder.quote(quote).escape(dialect.escape.filter(|escape| *escape != quote)),
            None => builder.quoting(false),
        };
        Self {
            reader: builder.build(),
            step_data: vec![0; STEP_BYTES],
            step_ends: vec![0; STEP_FIELDS],
            simple: SimpleSyntax::of(dialect),
            is_between_records: false,
            data: Vec::new(),
            ends: Vec::new(),
            starts: vec![RecordOffset::default()],
            empties: QuoteSyntax::of(dialect),
            quoted: Vec::new(),
            unended: Vec::new(),
            blank_lines: dialect.has_blank_rows.then_some(BlankLines {
                count: 0,
                comment: dialect.comment,
                is_in_comment: false,
                is_in_record: false,
                is_after_return: false,
            }),
            empty_text_columns: dialect.empty_text_columns.clone(),
        }
    }

    /// Consumes bytes until it holds `max` records. Returns the number of bytes consumed.
    pub fn push(&mut self, bytes: &[u8], max: usize) -> usize {
        let (mut taken, mut begin) = (0, 0);
        while taken < bytes.len() && self.len() < max {
            if let Some(blank_lines) = self.blank_lines.as_mut().filter(|it| !it.is_in_record) {
                taken += blank_lines.take(&bytes[taken..]);
                begin = taken;
                if taken == bytes.len() || self.push_blank_lines(max) {
                    break;
                }
            }
            let simple = self.simple.filter(|_| self.is_between_records);
            let simple_bytes = simple.map_or(0, |simple| self.push_simple(simple, &bytes[taken..], max));
            taken += simple_bytes;
            if simple_bytes > 0 {
                begin = taken;
            } else {
                taken += self.step(&bytes[taken..]);
                if self.is_between_records {
                    self.note_empties(&bytes[begin..taken]);
                    self.unended.clear();
                    begin = taken;
                }
            }
            if let Some(blank_lines) = &mut self.blank_lines {
                blank_lines.is_in_record = !self.is_between_records;
                blank_lines.is_after_return = bytes[..taken].ends_with(b"\r");
            }
        }
        if self.empties.is_some() {
            self.unended.extend_from_slice(&bytes[begin..taken]);
        }
        taken
    }

    /// Whether the input ends with blank lines that are rows if any record follows them.
    pub fn has_blank_lines(&self) -> bool {
        self.blank_lines.as_ref().is_some_and(|blank_lines| blank_lines.count > 0)
    }

    /// Makes records of those blank lines, until it holds `max`. Returns whether it holds that many.
    pub fn push_blank_lines(&mut self, max: usize) -> bool {
        while self.len() < max
            && let Some(blank_lines) = self.blank_lines.as_mut().filter(|it| it.count > 0)
        {
            blank_lines.count -= 1;
            self.ends.push(self.data.len());
            self.starts.push(RecordOffset { field: self.ends.len(), byte: self.data.len(), is_as_written: false });
        }
        self.len() >= max
    }

    /// Consumes complete simple records, until it holds `max`. Returns the number of bytes consumed.
    fn push_simple(&mut self, simple: SimpleSyntax, bytes: &[u8], max: usize) -> usize {
        let (base, mut next) = (self.data.len(), self.starts.pop().unwrap_or_default());
        let has_blank_rows = self.blank_lines.is_some();
        let Self { ends, starts, .. } = self;
        simple.split(bytes, |boundary, at| {
            match boundary {
                Boundary::FieldEnd => ends.push(base + at),
                Boundary::BlankLine if has_blank_rows && !bytes[..=at].ends_with(b"\r\n") => return false,
                Boundary::BlankLine => next.byte = base + at + 1,
                Boundary::RecordEnd => {
                    ends.push(base + at);
                    starts.push(RecordOffset { is_as_written: true, ..next });
                    (next.field, next.byte) = (ends.len(), base + at + 1);
                }
            }
            starts.len() < max
        });
        let taken = next.byte - base;
        self.ends.truncate(next.field);
        // Blank lines after the last record are left out, so that a file of them takes no memory.
        let last_end =
            self.ends.last().filter(|end| **end >= base && self.starts.last().is_some_and(|last| last.is_as_written));
        let kept = last_end.map_or(0, |end| (end + 1 - base).min(taken));
        self.data.extend_from_slice(&bytes[..kept]);
        self.starts.push(RecordOffset { byte: self.data.len(), ..next });
        taken
    }

    /// Notes which fields of the last record are quoted empty strings. `written` is the raw record, or its tail.
    fn note_empties(&mut self, written: &[u8]) {
        let width = self.width(self.len() - 1);
        let Some(empties) = self.empties.filter(|empties| width >= empties.fields_min) else { return };
        if !written.windows(2).any(|pair| pair == [empties.quote; 2]) && !self.unended.contains(&empties.quote) {
            return;
        }
        let first = self.starts[self.len() - 1].field;
        let quoted = &mut self.quoted;
        let mut note = |field| quoted.push(first + field);
        match self.unended.is_empty() {
            true => empty_in_quotes(written, empties, &mut note),
            false => empty_in_quotes(&[&self.unended, written].concat(), empties, &mut note),
        }
    }

    /// Ends the input. An incomplete record becomes the last record.
    pub fn finish(&mut self) {
        self.step(&[]);
        if self.is_between_records {
            self.note_empties(&[]);
            self.unended.clear();
        }
    }

    #[inline]
    pub fn len(&self) -> usize {
        self.starts.len() - 1
    }

    pub fn is_empty(&self) -> bool {
        self.len() == 0
    }

    /// Returns the number of fields in a record.
    #[inline]
    pub fn width(&self, record: usize) -> usize {
        self.starts[record + 1].field - self.starts[record].field
    }

    /// Compares a record with a file of so many `columns`. With `pads`, a short record is a row.
    #[inline]
    pub fn fit(&self, record: usize, columns: usize, pads: bool) -> RecordFit {
        let is_blank = |field: &[u8]| field.trim_ascii().is_empty();
        match self.width(record) {
            width if width == columns => RecordFit::Row,
            1 if is_blank(self.field(record, 0)) => RecordFit::Blank,
            width if width < columns && pads => RecordFit::Row,
            // Trailing delimiters add no values.
            width if width > columns && self.fields(record).skip(columns).all(is_blank) => RecordFit::Row,
            _ => RecordFit::Ragged,
        }
    }

    /// Returns a field's bytes, which are empty if the record is too short.
    pub fn field(&self, record: usize, at: usize) -> &[u8] {
        &self.data[self.range(record, at).0]
    }

    /// Returns a field's place in `data`, and whether quotes stand around that.
    #[inline]
    fn range(&self, record: usize, at: usize) -> (Range<usize>, bool) {
        let (start, next) = (self.starts[record], self.starts[record + 1]);
        let field = start.field + at;
        if field >= next.field {
            return (start.byte..start.byte, false);
        }
        let begin = if at == 0 { start.byte } else { self.ends[field - 1] + usize::from(start.is_as_written) };
        let is_quoted = start.is_as_written && self.simple.is_some_and(|simple| simple.quote == Some(self.data[begin]));
        (begin + usize::from(is_quoted)..self.ends[field] - usize::from(is_quoted), is_quoted)
    }

    pub fn fields(&self, record: usize) -> impl Iterator<Item = &[u8]> {
        (0..self.width(record)).map(move |at| self.field(record, at))
    }

    /// Returns the complete records as text. Fails with the first record that is not UTF-8.
    pub fn texts(&self) -> Result<TextRecords<'_>, usize> {
        let bytes = &self.data[..self.bytes()];
        let all = std::str::from_utf8(bytes);
        let up_to = all.map_or_else(|error| error.valid_up_to(), str::len);
        // Halves of a character on both sides of a separator look like a whole one.
        let torn = |text: &str| {
            let mut joined = self.starts.windows(2).filter(|pair| !pair[0].is_as_written);
            joined.any(|pair| self.ends[pair[0].field..pair[1].field].iter().any(|end| !text.is_char_boundary(*end)))
        };
        match all {
            Ok(text) if !torn(text) => Ok(TextRecords { records: self, text }),
            _ => {
                let is_text = |record: &usize| self.fields(*record).all(|field| std::str::from_utf8(field).is_ok());
                Err((0..self.len()).find(|record| !is_text(record)).unwrap_or(up_to.min(self.len())))
            }
        }
    }

    /// Returns the size of the complete records in bytes.
    pub fn bytes(&self) -> usize {
        self.starts.last().map_or(0, |next| next.byte)
    }

    /// Returns the number of fields that it holds, with those of the incomplete record.
    pub fn held_fields(&self) -> usize {
        self.ends.len()
    }

    /// Drops the complete records and keeps the incomplete one.
    pub fn clear(&mut self) {
        let next = self.starts.last().copied().unwrap_or_default();
        self.data.drain(..next.byte);
        self.ends.drain(..next.field);
        self.starts.clear();
        self.starts.push(RecordOffset::default());
        self.quoted.clear();
    }

    /// Calls the general parser once. Returns the number of bytes consumed.
    fn step(&mut self, bytes: &[u8]) -> usize {
        let (result, read, written, ended) = self.reader.read_record(bytes, &mut self.step_data, &mut self.step_ends);
        self.data.extend_from_slice(&self.step_data[..written]);
        self.ends.extend_from_slice(&self.step_ends[..ended]);
        self.is_between_records = matches!(result, ReadRecordResult::Record);
        if self.is_between_records {
            // The parser counts from where the record begins.
            let start = self.starts.last().copied().unwrap_or_default();
            self.ends[start.field..].iter_mut().for_each(|end| *end += start.byte);
            self.starts.push(RecordOffset { field: self.ends.len(), byte: self.data.len(), is_as_written: false });
        }
        read
    }
}

/// Records that are valid UTF-8.
pub struct TextRecords<'a> {
    records: &'a RecordParser,
    text: &'a str,
}

impl TextRecords<'_> {
    /// Returns a field, which is empty if the record is too short.
    #[inline]
    pub fn field(&self, record: usize, at: usize) -> &str {
        &self.text[self.records.range(record, at).0]
    }

    /// Whether an empty field is an empty string: it has quotes, or its column has another text for NULL.
    pub fn is_empty_text(&self, record: usize, at: usize) -> bool {
        let RecordParser { quoted, starts, empties, empty_text_columns, .. } = self.records;
        if empty_text_columns.contains(&at) {
            return at < self.records.width(record) && self.records.range(record, at).0.is_empty();
        }
        if starts[record].is_as_written {
            let (range, is_quoted) = self.records.range(record, at);
            return is_quoted
                && range.is_empty()
                && empties.is_some_and(|it| self.records.width(record) >= it.fields_min);
        }
        at < self.records.width(record) && quoted.binary_search(&(starts[record].field + at)).is_ok()
    }
}

/// Returns the line on which a record starts. `record` counts from 0. A record spans several lines if a quoted value
/// contains newlines.
pub fn line_of(dialect: &CsvDialect, text: &[u8], begins_file: bool, record: u64) -> Option<usize> {
    let mut at = if begins_file { usize::try_from(dialect.skipped_bytes).ok()? } else { 0 };
    let (mut records, mut left) = (RecordParser::new(dialect), record);
    while left > 0 {
        at += records.push(text.get(at..)?, usize::try_from(left).unwrap_or(usize::MAX).min(HELD_RECORDS_MAX));
        if records.is_empty() {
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

    fn read(text: &str, piece: usize, at_once: usize, dialect: &CsvDialect) -> Vec<Vec<String>> {
        let (mut records, mut all) = (RecordParser::new(dialect), Vec::new());
        let mut take = |records: &mut RecordParser| {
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
        let dialect = CsvDialect { comment: Some(b'#'), ..CsvDialect::new(b',') };
        let wanted: [&[&str]; 5] = [&["a", "b"], &["x\ny", "5\""], &["1", "", ""], &[""], &["last"]];
        for piece in 1..=text.len() {
            for at_once in [1, 2, 9] {
                assert_eq!(read(text, piece, at_once, &dialect), wanted, "in pieces of {piece}");
            }
        }
    }

    #[test]
    fn blank_lines_before_a_record_are_rows_of_a_single_column() {
        for (text, comment) in
            [("\n1\r\n\r\n\n\"x\n\ny\"\r\r2\n\r\n", None), ("\n1\n\n#\r\n\n\"x\n\ny\"\n\n2\n\n#", Some(b'#'))]
        {
            let dialect = CsvDialect { comment, has_blank_rows: true, ..CsvDialect::new(b',') };
            for (piece, at_once) in (1..=text.len()).flat_map(|piece| [(piece, 1), (piece, 9)]) {
                assert_eq!(read(text, piece, at_once, &dialect).concat(), ["", "1", "", "", "x\n\ny", "", "2"]);
            }
        }
    }

    #[test]
    fn quotes_and_escapes_are_those_of_the_dialect() {
        let dialect = CsvDialect { quote: Some(b'\''), escape: Some(b'\\'), ..CsvDialect::new(b';') };
        assert_eq!(read(r"'a;\'b';'c''d';", 3, 9, &dialect), [["a;'b", "c'd", ""]]);
        assert_eq!(read("\"a,b\"", 2, 9, &CsvDialect { quote: None, ..CsvDialect::new(b',') }), [["\"a", "b\""]]);
    }

    #[test]
    fn a_records_line_counts_the_newlines_within_quotes() {
        let text = b"a,b\n1,\"two\nlines\"\r\n\r\n3\n";
        let dialect = CsvDialect { skipped_bytes: 4, ..CsvDialect::new(b',') };
        assert_eq!(line_of(&dialect, text, true, 0), Some(2));
        assert_eq!(line_of(&dialect, text, true, 1), Some(5));
        assert_eq!(line_of(&dialect, text, false, 2), Some(5));
        assert_eq!(line_of(&dialect, b"a,b\r1,2\r3\r", true, 1), Some(3));
    }

    /// Returns each field, and whether it is a quoted empty string.
    fn parse(mut records: RecordParser, text: &str, piece: usize, at_once: usize) -> Vec<Vec<(String, bool)>> {
        let mut all = Vec::new();
        let mut take = |records: &mut RecordParser| {
            let texts = records.texts().unwrap();
            let field = |record, at| (texts.field(record, at).to_owned(), texts.is_empty_text(record, at));
            all.extend(
                (0..records.len()).map(|record| (0..=records.width(record)).map(|at| field(record, at)).collect()),
            );
            records.clear();
        };
        for mut piece in text.as_bytes().chunks(piece) {
            while !piece.is_empty() {
                piece = &piece[records.push(piece, at_once)..];
                if records.len() == at_once {
                    take(&mut records);
                }
            }
        }
        records.finish();
        take(&mut records);
        all
    }

    proptest! {
        #![proptest_config(ProptestConfig { rng_seed: proptest::test_runner::RngSeed::Fixed(1), ..ProptestConfig::default() })]

        #[test]
        fn simple_records_are_read_as_the_general_parser_reads_them(
            text in "(a|é|bcdefghijk|,|,|\n|\r\n|\r|\"|,\"\"|,\"x,\ny\"|\n\"z\",){0,90}",
            piece in prop::sample::select(vec![3, 70, 9999]),
            at_once in 1usize..9,
            has_quotes in prop::bool::weighted(0.8),
        ) {
            let dialect = CsvDialect { quote: has_quotes.then_some(b'"'), ..CsvDialect::new(b',') };
            let general = RecordParser { simple: None, ..RecordParser::new(&dialect) };
            prop_assert_eq!(parse(RecordParser::new(&dialect), &text, piece, at_once), parse(general, &text, piece, at_once));
        }

        #[test]
        fn what_is_quoted_is_read_back(rows in prop::collection::vec(prop::collection::vec("[a,\"\r\n]{0,4}", 2..4), 0..6), piece in 1usize..9) {
            let quoted = |field: &String| format!("\"{}\"", field.replace('"', "\"\""));
            let line = |row: &Vec<String>| row.iter().map(quoted).collect::<Vec<_>>().join(",") + "\n";
            let text: String = rows.iter().map(line).collect();
            prop_assert_eq!(read(&text, piece, 2, &CsvDialect::new(b',')), rows);
        }
    }
}
