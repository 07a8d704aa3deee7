//! Reads the CSV rows of a split as Rust values.

mod columns;
mod field;
mod layout;
mod row;

use std::collections::VecDeque;
use std::ops::Range;

use serde::de::DeserializeOwned;
use shoal_text::csv::{RecordFit, RecordParser, STRAY_QUOTE, Syntax};
use shoal_types::{Error, Result};

use self::columns::Columns;
use self::field::{RowError, Spelling};
pub(super) use self::layout::Layout;
use self::row::Row;
use super::CsvOptions;
use super::FileRows;
use super::input_file::ReadChunk;
use super::shape::Shape;
use super::splits::Split;
use super::text::{InvalidBytes, Text};

const QUOTE_HINT: &str = "close the quote, or read with CsvOptions::quoting(false); if a quoted value has more than \
                          256 KiB, read the file in one task, with from.partitions(1)";

/// This many records are parsed and deserialized at once.
const BATCH_RECORDS: usize = 256;

pub(crate) struct CsvRows<T> {
    reader: Reader,
    /// Each with the number of its record in the batch.
    rows: VecDeque<(T, usize)>,
    last_record: usize,
    /// What follows the rows.
    error: Option<Error>,
}

/// The part of the reader that is not compiled again for each type.
struct Reader {
    text: Text,
    /// The parser's position at which the rest of the text begins.
    position: u64,
    syntax: Syntax,
    records: RecordParser,
    /// The first of the parsed records that has not been read.
    next_record: usize,
    columns: Columns,
    spelling: Spelling,
    pads: bool,
}

impl<T: DeserializeOwned> CsvRows<T> {
    pub(crate) fn open(split: &Split, read: &ReadChunk, options: &CsvOptions) -> Result<Self> {
        let reader = Reader::open(split, read, options, Shape::of::<T>())?;
        Ok(Self { reader, rows: VecDeque::new(), last_record: 0, error: None })
    }

    /// Reads rows up to the end of a batch or to an error. Returns `false` at the end of the split.
    fn read_batch(&mut self) -> Result<bool> {
        let reader = &mut self.reader;
        if reader.next_record == reader.records.len() && !reader.parse_batch()? {
            return Ok(false);
        }
        let texts = reader.records.texts().map_err(|_| Error::bug("decoded text is not UTF-8"))?;
        for record in reader.next_record..reader.records.len() {
            reader.next_record = record + 1;
            if reader.is_row(record)? {
                match Row::new(&texts, record, &reader.columns, &reader.spelling).read() {
                    Ok(row) => self.rows.push_back((row, record)),
                    Err(error) => reader.reject_row(record, &error)?,
                }
            }
        }
        Ok(true)
    }
}

impl<T: DeserializeOwned> Iterator for CsvRows<T> {
    type Item = Result<T>;

    fn next(&mut self) -> Option<Self::Item> {
        while self.rows.is_empty() && self.error.is_none() {
            match self.read_batch() {
                Ok(true) => {}
                Ok(false) => break,
                Err(error) => self.error = Some(error),
            }
        }
        let Some((row, record)) = self.rows.pop_front() else { return self.error.take().map(Err) };
        self.last_record = record;
        Some(Ok(row))
    }
}

impl<T: DeserializeOwned + 'static> FileRows for CsvRows<T> {
    fn last_line(&self) -> Option<(usize, u64)> {
        let Self { reader, last_record, .. } = self;
        (*last_record < reader.records.len()).then(|| reader.text.line_of(reader.range_of(*last_record).start))
    }
}

impl Reader {
    fn open(split: &Split, read: &ReadChunk, options: &CsvOptions, shape: Shape) -> Result<Self> {
        let mut text = Text::open(split, read, &options.text, InvalidBytes::Refuse)?;
        let layout = match split.division.as_ref().and_then(|division| division.csv.clone()) {
            Some(layout) => layout,
            None => loop {
                match Layout::sniff(&split.file.name, text.rest(), text.is_complete(), options)? {
                    Some(layout) => break layout,
                    None if text.is_complete() => {
                        return Err(text.error_at(0, "a quote in the first record is not closed", QUOTE_HINT));
                    }
                    None => text.fill()?,
                }
            },
        };
        if split.range.start == 0 {
            // A header is never read as a row, so it is checked here.
            let mut header = RecordParser::new(layout.syntax);
            header.push(text.rest().as_bytes().get(layout.first.clone()).unwrap_or_default(), 1);
            if let Some(quote) = header.stray_quote(0) {
                return Err(text.error_at(layout.first.start + quote as usize, STRAY_QUOTE, QUOTE_HINT));
            }
        }
        let columns = Columns::bind(&layout, shape, options)
            .map_err(|error| split.open(read).bad_data(format!("line {}: {error}", layout.first_line), error.hint()))?;
        if let Some((offset, line)) = layout.ambiguous_comment
            && !columns.has_header
            && offset < columns.rows_start
        {
            let what = format!("line {line}: it begins with '#', and could be a comment or a row");
            let hint = "use csv_with: CsvOptions::verbatim(true) reads such lines, and skip_lines leaves them out";
            return Err(split.open(read).bad_data(what, hint));
        }
        if split.range.start == 0 {
            // The planner has sniffed the same bytes, so the window holds the header.
            text.consume(columns.rows_start);
        }
        let spelling = Spelling {
            nulls: options.nulls.clone(),
            decimal_mark: layout.decimal_mark,
            is_spaced: layout.is_spaced,
            is_single_column: columns.names.len() == 1,
        };
        let records = RecordParser::new(layout.syntax);
        Ok(Self {
            text,
            position: 0,
            syntax: layout.syntax,
            records,
            next_record: 0,
            columns,
            spelling,
            pads: options.pads,
        })
    }

    /// Replaces the parsed records by the next ones. Returns `false` if there are none.
    fn parse_batch(&mut self) -> Result<bool> {
        loop {
            self.drop_parsed();
            self.records.push(&self.text.rest().as_bytes()[self.records.unfinished_bytes()..], BATCH_RECORDS);
            if !self.records.is_empty() {
                return Ok(true);
            }
            self.drop_parsed();
            if !self.text.is_complete() {
                self.text.fill()?;
            } else if self.records.is_open() {
                // The rest of any other file may hold many good records.
                return match self.text.is_truncated() {
                    true => self.reject_truncated_end().map(|()| false),
                    false => Err(self.text.error_at(0, "a quote is not closed", QUOTE_HINT)),
                };
            } else {
                self.records.finish();
                return Ok(!self.records.is_empty());
            }
        }
    }

    /// Drops the complete records and their text. The rest of the text then begins with the next record.
    fn drop_parsed(&mut self) {
        let next = self.records.position_of(self.records.len());
        self.text.consume((next - self.position) as usize);
        self.records.clear();
        (self.position, self.next_record) = (next, 0);
    }

    #[inline]
    fn is_row(&self, record: usize) -> Result<bool> {
        if self.text.reject_flawed(|| self.range_of(record))? {
            return Ok(false);
        }
        match self.records.fit(record, self.columns.names.len(), self.pads) {
            RecordFit::Row => Ok(true),
            RecordFit::Blank => Ok(false),
            RecordFit::Ragged | RecordFit::StrayQuote => self.reject_malformed(record).map(|()| false),
        }
    }

    #[cold]
    fn reject_malformed(&self, record: usize) -> Result<()> {
        let range = self.range_of(record);
        if let Some(quote) = self.records.stray_quote(record) {
            return self.text.reject(range, (quote - self.position) as usize, STRAY_QUOTE, QUOTE_HINT);
        }
        let (found, wanted) = (self.records.width(record), self.columns.names.len());
        let what = format!("the row has {found} fields, and the file has {wanted} columns");
        let hint = "fix the line, or set delimiter, skip_lines or null_padding in CsvOptions";
        self.text.reject(range.clone(), range.start, &what, hint)
    }

    #[cold]
    fn reject_row(&self, record: usize, error: &RowError) -> Result<()> {
        let (names, range) = (&self.columns.names, self.range_of(record));
        let what = match error.column() {
            Some(at) => format!("column '{}': {error}", names[at]),
            None => format!("{error}; the columns are {}", columns::list(names)),
        };
        self.text.reject(range.clone(), range.start, &what, error.hint())
    }

    /// Diverts the open record in which a truncated file ends. Nothing is left to read afterwards.
    fn reject_truncated_end(&mut self) -> Result<()> {
        let bytes = self.text.rest().len();
        self.text.reject(0..bytes, 0, "", "")?;
        self.text.consume(bytes);
        (self.records, self.position) = (RecordParser::new(self.syntax), 0);
        Ok(())
    }

    /// Where a record lies in the rest of the text.
    fn range_of(&self, record: usize) -> Range<usize> {
        let offset = |record| (self.records.position_of(record) - self.position) as usize;
        offset(record)..offset(record + 1)
    }
}
