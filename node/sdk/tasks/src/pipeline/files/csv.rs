//! Reads the CSV rows of a split as Rust values.

mod columns;
mod field;
mod layout;
mod record;
mod row;

use std::marker::PhantomData;

use serde::de::DeserializeOwned;
use shoal_types::{Error, Result};

use self::columns::Columns;
pub(crate) use self::field::QUERY_NULL;
use self::field::{RowError, Spelling};
pub(super) use self::layout::Layout;
use self::record::{Parsed, Record, Syntax};
use self::row::Row;
use super::CsvOptions;
use super::input_file::ReadChunk;
use super::shape::Shape;
use super::splits::Split;
use super::text::{InvalidBytes, Text};

const QUOTE_HINT: &str = "close the quote, or read with CsvOptions::quoting(false); if a quoted value has more than \
                          256 KiB, read the file in one task, with from.partitions(1)";

pub(crate) struct CsvRows<T> {
    reader: Reader,
    rows: PhantomData<fn() -> T>,
}

/// The part of the reader that is not compiled again for each type.
struct Reader {
    text: Text,
    syntax: Syntax,
    columns: Columns,
    spelling: Spelling,
    pads: bool,
    record: Record,
}

impl<T: DeserializeOwned> CsvRows<T> {
    pub(crate) fn open(split: &Split, read: &ReadChunk, options: &CsvOptions) -> Result<Self> {
        Ok(Self { reader: Reader::open(split, read, options, Shape::of::<T>())?, rows: PhantomData })
    }
}

impl<T: DeserializeOwned> Iterator for CsvRows<T> {
    type Item = Result<T>;

    fn next(&mut self) -> Option<Self::Item> {
        let reader = &mut self.reader;
        Some(reader.next_record().transpose()?.and_then(|bytes| {
            let row = Row::new(reader.text.rest(), &reader.record, &reader.columns, &reader.spelling).read();
            let row = row.map_err(|error| reader.describe(&error));
            reader.text.consume(bytes);
            row
        }))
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
        let mut record = Record::default();
        if split.range.start == 0 {
            // A header is never read as a row, so it is checked here.
            record.parse(text.rest().get(layout.first.clone()).unwrap_or_default(), layout.syntax, true);
            refuse_stray_quote(&record, &text, layout.first.start)?;
        }
        let columns = Columns::bind(&layout, shape, options).map_err(|error| match options.is_query {
            true => query_error(&error.to_string()),
            false => split.open(read).bad_data(format!("line {}: {error}", layout.first_line), error.hint()),
        })?;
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
            is_query: options.is_query,
        };
        Ok(Self { text, syntax: layout.syntax, columns, spelling, pads: options.pads, record })
    }

    /// Parses the next row, which then begins the rest of the text. Returns its length.
    fn next_record(&mut self) -> Result<Option<usize>> {
        loop {
            let parsed = self.record.parse(self.text.rest(), self.syntax, self.text.is_complete());
            refuse_stray_quote(&self.record, &self.text, 0)?;
            match parsed {
                Parsed::Record(bytes) if self.record.len() == self.columns.names.len() || self.is_row()? => {
                    return Ok(Some(bytes));
                }
                Parsed::Record(bytes) | Parsed::BlankLine(bytes) => self.text.consume(bytes),
                Parsed::Incomplete if !self.text.is_complete() => self.text.fill()?,
                Parsed::Incomplete if self.text.rest().is_empty() => return Ok(None),
                Parsed::Incomplete => return Err(self.text.error_at(0, "a quote is not closed", QUOTE_HINT)),
            }
        }
    }

    /// Judges a record that has another width than the header. A line of whitespace is no row.
    fn is_row(&self) -> Result<bool> {
        let found = self.record.len();
        let wanted = self.columns.names.len();
        let is_blank = |at| self.record.field(self.text.rest(), at).0.trim_ascii().is_empty();
        if found == 1 && is_blank(0) {
            return Ok(false);
        }
        if found < wanted && self.pads || found > wanted && (wanted..found).all(is_blank) {
            return Ok(true);
        }
        let what = format!("the row has {found} fields, and the file has {wanted} columns");
        Err(self.text.error_at(0, what, "fix the line, or set delimiter, skip_lines or null_padding in CsvOptions"))
    }

    #[cold]
    fn describe(&self, error: &RowError) -> Error {
        let names = &self.columns.names;
        let what = match error.column() {
            Some(at) => format!("column '{}': {error}", names[at]),
            None => format!("{error}; the columns are {}", columns::list(names)),
        };
        if self.spelling.is_query { query_error(&what) } else { self.text.error_at(0, what, error.hint()) }
    }
}

/// Checks a record that begins at an offset in the rest of the text.
#[inline]
fn refuse_stray_quote(record: &Record, text: &Text, offset: usize) -> Result<()> {
    let Some(quote) = record.stray_quote else { return Ok(()) };
    let what = "a quote opens here, and is closed only in the middle of a field on a later line";
    Err(text.error_at(offset + quote, what, QUOTE_HINT))
}

/// The files of a query are temporary, so their names and lines would not help.
fn query_error(what: &str) -> Error {
    Error::invalid(
        format!("the rows of the query do not fit the Rust type: {what}"),
        "name columns with AS, convert them with CAST, and use Option for those with NULLs",
    )
}
