//! Parses CSV bytes into records and fields.
//!
//! The grammar is that of `csv-core`, with which a test compares it. That crate reports neither whether a field was
//! quoted, which tells an empty string from NULL, nor a quote that is stray or never closed.

#[cfg(test)]
mod tests;

use std::collections::BTreeMap;
use std::ops::Range;

use memchr::{memchr, memchr2};

use super::Syntax;
use super::simple::{Boundary, SimpleSyntax};

/// Parses a byte stream into the fields of records, however the stream is divided.
///
/// It skips comments, and blank lines unless they are rows. The stream has no byte order mark. [Simple](super::simple)
/// records are split many bytes at a time. A state machine takes the others, and those that the stream divides.
pub struct RecordParser {
    syntax: Syntax,
    simple: Option<SimpleSyntax>,
    state: State,
    /// The fields, each followed by one byte. A quoted field has quotes around it, and no escapes inside.
    data: Vec<u8>,
    /// The end of each field in `data`.
    ends: Vec<usize>,
    /// Each complete record, and the next one.
    starts: Vec<RecordStart>,
    /// The number of bytes consumed.
    position: u64,
    /// The position of the quote that opened the incomplete field.
    opening_quote: Option<u64>,
    /// Whether that field goes on after its closing quote, and has a line break before it.
    spans_lines: bool,
    /// The position of the first stray quote, by record.
    stray_quotes: BTreeMap<usize, u64>,
    /// The blank lines since the last record, if they are rows. They become records once another follows.
    blank_lines: usize,
    /// The last byte was `\r`, so a `\n` ends no further line.
    is_after_return: bool,
    /// The input has ended inside quotes.
    is_unclosed: bool,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum State {
    BetweenRecords,
    Comment,
    FieldStart,
    Unquoted,
    Quoted,
    AfterEscape,
    /// After a quote that closes the field, unless another quote follows.
    AfterQuote,
}

/// Where a record begins: in `ends`, in `data` and in the stream.
#[derive(Debug, Clone, Copy, Default)]
struct RecordStart {
    field: usize,
    byte: usize,
    position: u64,
}

/// How a record relates to the columns of its file.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum RecordFit {
    Row,
    /// A line of whitespace, which counts as an empty line.
    Blank,
    /// It has too few fields, or too many.
    Ragged,
    /// It has a [stray quote](RecordParser::stray_quote), and so is probably several rows.
    StrayQuote,
}

impl RecordFit {
    pub fn is_malformed(self) -> bool {
        matches!(self, Self::Ragged | Self::StrayQuote)
    }
}

impl RecordParser {
    pub fn new(syntax: impl Into<Syntax>) -> Self {
        let syntax = syntax.into();
        let quote = syntax.quote.filter(|quote| !is_line_break(*quote));
        let syntax = Syntax { quote, escape: syntax.escape.filter(|escape| Some(*escape) != quote), ..syntax };
        Self {
            syntax,
            simple: SimpleSyntax::of(syntax),
            state: State::BetweenRecords,
            data: Vec::new(),
            ends: Vec::new(),
            starts: vec![RecordStart::default()],
            position: 0,
            opening_quote: None,
            spans_lines: false,
            stray_quotes: BTreeMap::new(),
            blank_lines: 0,
            is_after_return: false,
            is_unclosed: false,
        }
    }

    /// Consumes bytes until it holds `max` records. Returns the number of bytes consumed.
    pub fn push(&mut self, bytes: &[u8], max: usize) -> usize {
        let mut rest = bytes;
        while !rest.is_empty() && self.len() < max {
            let (taken, others) = rest.split_at(self.step(rest, max));
            self.is_after_return = taken.last().map_or(self.is_after_return, |last| *last == b'\r');
            self.position += taken.len() as u64;
            rest = others;
        }
        bytes.len() - rest.len()
    }

    /// Ends the input. An incomplete record becomes the last record.
    pub fn finish(&mut self) {
        self.is_unclosed = self.is_open();
        if self.is_in_record() {
            self.end_field();
            self.end_record();
        }
    }

    /// Whether the input so far ends inside quotes.
    pub fn is_open(&self) -> bool {
        self.is_unclosed || matches!(self.state, State::Quoted | State::AfterEscape)
    }

    /// Whether the input ends with blank lines that are rows if any record follows them.
    pub fn has_blank_lines(&self) -> bool {
        self.blank_lines > 0
    }

    /// Makes records of those blank lines, until it holds `max`. Returns whether it holds that many.
    pub fn push_blank_lines(&mut self, max: usize) -> bool {
        while self.len() < max && self.blank_lines > 0 {
            self.blank_lines -= 1;
            self.begin_record();
            self.end_field();
            self.end_record();
        }
        self.len() >= max
    }

    /// Drops the complete records and keeps the incomplete one.
    pub fn clear(&mut self) {
        let (count, next) = (self.len(), self.starts[self.len()]);
        self.data.drain(..next.byte);
        self.ends.drain(..next.field);
        self.ends.iter_mut().for_each(|end| *end -= next.byte);
        self.starts.clear();
        self.starts.push(RecordStart { position: next.position, ..RecordStart::default() });
        self.stray_quotes = self.stray_quote(count).map(|position| (0, position)).into_iter().collect();
    }

    #[inline]
    pub fn len(&self) -> usize {
        self.starts.len() - 1
    }

    pub fn is_empty(&self) -> bool {
        self.len() == 0
    }

    /// Returns the size of the complete records in bytes.
    pub fn bytes(&self) -> usize {
        self.starts[self.len()].byte
    }

    /// Returns the number of bytes that it has consumed of the incomplete record.
    pub fn unfinished_bytes(&self) -> usize {
        usize::try_from(self.position - self.position_of(self.len())).unwrap_or(usize::MAX)
    }

    /// Returns the number of fields that it holds, with those of the incomplete record.
    pub fn held_fields(&self) -> usize {
        self.ends.len()
    }

    /// Returns the offset in the stream at which a record begins. The index [`Self::len`] stands for the next record.
    pub fn position_of(&self, record: usize) -> u64 {
        if record < self.len() || self.is_in_record() { self.starts[record].position } else { self.position }
    }

    /// Returns the offset in the stream of a quote that spans lines and is closed in the middle of a field.
    ///
    /// That is not valid CSV. It is what a stray quote looks like when the opening quote of a later row closes it.
    #[inline]
    pub fn stray_quote(&self, record: usize) -> Option<u64> {
        self.stray_quotes.get(&record).copied()
    }

    /// Returns the number of fields in a record.
    #[inline]
    pub fn width(&self, record: usize) -> usize {
        self.starts[record + 1].field - self.starts[record].field
    }

    /// Compares a record with the number of `columns` in its file. With `pads`, a short record is a row.
    #[inline]
    pub fn fit(&self, record: usize, columns: usize, pads: bool) -> RecordFit {
        let is_blank = |field: &[u8]| field.trim_ascii().is_empty();
        match self.width(record) {
            _ if self.stray_quote(record).is_some() => RecordFit::StrayQuote,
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

    pub fn fields(&self, record: usize) -> impl Iterator<Item = &[u8]> {
        (0..self.width(record)).map(move |at| self.field(record, at))
    }

    /// Returns the complete records as text. Fails with the first record that is not UTF-8.
    pub fn texts(&self) -> Result<TextRecords<'_>, usize> {
        match std::str::from_utf8(&self.data[..self.bytes()]) {
            Ok(text) => Ok(TextRecords { records: self, text }),
            Err(error) => Err(self.starts.partition_point(|start| start.byte <= error.valid_up_to()).saturating_sub(1)),
        }
    }

    /// Returns a field's place in `data`, and whether quotes stand around that.
    #[inline]
    fn range(&self, record: usize, at: usize) -> (Range<usize>, bool) {
        let (start, next) = (self.starts[record], self.starts[record + 1]);
        let field = start.field + at;
        if field >= next.field {
            return (start.byte..start.byte, false);
        }
        let begin = if at == 0 { start.byte } else { self.ends[field - 1] + 1 };
        let is_quoted = self.syntax.quote == Some(self.data[begin]);
        (begin + usize::from(is_quoted)..self.ends[field] - usize::from(is_quoted), is_quoted)
    }

    fn is_in_record(&self) -> bool {
        !matches!(self.state, State::BetweenRecords | State::Comment)
    }

    /// Consumes some bytes or changes the state. Returns the number of bytes consumed.
    fn step(&mut self, bytes: &[u8], max: usize) -> usize {
        let Syntax { quote, escape, comment, has_blank_rows, .. } = self.syntax;
        let byte = bytes[0];
        let (state, taken) = match self.state {
            State::BetweenRecords if is_line_break(byte) => {
                self.blank_lines += usize::from(has_blank_rows && !(self.is_after_return && byte == b'\n'));
                (State::BetweenRecords, 1)
            }
            State::BetweenRecords if Some(byte) == comment => (State::Comment, 1),
            State::BetweenRecords => {
                if self.push_blank_lines(max) {
                    return 0;
                }
                self.begin_record();
                match self.simple.map_or(0, |simple| self.push_simple(simple, bytes, max)) {
                    0 => (State::FieldStart, 0),
                    taken => (State::BetweenRecords, taken),
                }
            }
            State::Comment => match memchr(b'\n', bytes) {
                Some(end) => (State::BetweenRecords, end + 1),
                None => (State::Comment, bytes.len()),
            },
            State::FieldStart | State::AfterQuote if Some(byte) == quote => {
                self.opening_quote.get_or_insert(self.position);
                self.data.push(byte);
                (State::Quoted, 1)
            }
            State::FieldStart | State::AfterQuote | State::Unquoted => return self.push_unquoted(bytes),
            State::Quoted => {
                let quote = quote.unwrap_or_default();
                let end = memchr2(quote, escape.unwrap_or(quote), bytes);
                self.data.extend_from_slice(&bytes[..end.unwrap_or(bytes.len())]);
                match end {
                    Some(end) if bytes[end] == quote => (State::AfterQuote, end + 1),
                    Some(end) => (State::AfterEscape, end + 1),
                    None => (State::Quoted, bytes.len()),
                }
            }
            State::AfterEscape => {
                self.data.push(byte);
                (State::Quoted, 1)
            }
        };
        self.state = state;
        taken
    }

    /// Consumes the rest of a field that is outside quotes. Returns the number of bytes consumed.
    fn push_unquoted(&mut self, bytes: &[u8]) -> usize {
        let delimiter = self.syntax.delimiter;
        let end = bytes.iter().position(|byte| *byte == delimiter || is_line_break(*byte));
        let text = &bytes[..end.unwrap_or(bytes.len())];
        if self.state == State::AfterQuote && end != Some(0) {
            let field_start = self.ends.last().map_or(0, |end| end + 1);
            self.spans_lines = memchr2(b'\n', b'\r', &self.data[field_start..]).is_some();
        }
        if let Some(opening_quote) = self.opening_quote.filter(|_| self.spans_lines && !text.trim_ascii().is_empty()) {
            self.stray_quotes.entry(self.len()).or_insert(opening_quote);
        }
        self.data.extend_from_slice(text);
        let Some(end) = end else {
            self.state = State::Unquoted;
            return bytes.len();
        };
        self.end_field();
        if bytes[end] != delimiter {
            self.end_record();
        }
        end + 1
    }

    /// Consumes complete simple records, until it holds `max`. Returns the number of bytes consumed.
    fn push_simple(&mut self, simple: SimpleSyntax, bytes: &[u8], max: usize) -> usize {
        let first = self.starts.pop().unwrap_or_default();
        let (base, has_blank_rows) = (first.byte, self.syntax.has_blank_rows);
        let (mut field, mut taken, mut kept) = (first.field, 0, 0);
        let Self { ends, starts, .. } = self;
        simple.split(bytes, |boundary, at| {
            match boundary {
                Boundary::FieldEnd => ends.push(base + at),
                Boundary::BlankLine if has_blank_rows && !bytes[..=at].ends_with(b"\r\n") => return false,
                Boundary::BlankLine => taken = at + 1,
                Boundary::RecordEnd => {
                    ends.push(base + at);
                    starts.push(RecordStart { field, byte: base + taken, position: first.position + taken as u64 });
                    (field, taken, kept) = (ends.len(), at + 1, at + 1);
                }
            }
            starts.len() < max
        });
        self.ends.truncate(field);
        // Blank lines after the last record are left out, so that a file of them takes no memory.
        self.data.extend_from_slice(&bytes[..kept]);
        self.starts.push(RecordStart { field, byte: self.data.len(), position: first.position + taken as u64 });
        taken
    }

    fn begin_record(&mut self) {
        let next = self.len();
        self.starts[next].position = self.position;
    }

    fn end_field(&mut self) {
        self.data.extend(self.opening_quote.take().and(self.syntax.quote));
        self.ends.push(self.data.len());
        self.data.push(b'\n');
        (self.state, self.spans_lines) = (State::FieldStart, false);
    }

    fn end_record(&mut self) {
        self.starts.push(RecordStart { field: self.ends.len(), byte: self.data.len(), position: self.position });
        self.state = State::BetweenRecords;
    }
}

/// Records that are valid UTF-8.
pub struct TextRecords<'a> {
    records: &'a RecordParser,
    text: &'a str,
}

impl<'a> TextRecords<'a> {
    /// Returns a field, which is empty if the record is too short.
    #[inline]
    pub fn field(&self, record: usize, at: usize) -> &'a str {
        self.field_and_quoting(record, at).0
    }

    /// Returns a field, and whether it was quoted.
    #[inline]
    pub fn field_and_quoting(&self, record: usize, at: usize) -> (&'a str, bool) {
        let (range, is_quoted) = self.records.range(record, at);
        // Only a quote that is not ASCII can divide a character.
        (self.text.get(range).unwrap_or_default(), is_quoted)
    }

    #[inline]
    pub fn width(&self, record: usize) -> usize {
        self.records.width(record)
    }
}

#[inline]
fn is_line_break(byte: u8) -> bool {
    matches!(byte, b'\n' | b'\r')
}
