//! Parses CSV as people, spreadsheets and programs write it.
//!
//! ```text
//! first bytes ─▶ sniffer: delimiter, header, preamble ─▶ CsvDialect
//! bytes ─▶ RecordParser ─▶ values: fields parsed as their column's type
//! ```

mod columns;
mod header;
mod lines;
mod options;
mod preamble;
mod sniffer;
mod type_names;
mod units;
pub mod values;

use serde::{Deserialize, Serialize};

pub use columns::{ParsedColumn, column};
pub use lines::line_of;
pub use options::ColumnRef;
pub use options::CsvOptions;
use shoal_text::csv::Syntax;
pub use shoal_text::csv::delimiter::{HEAD_BYTES, first_records, separator};
pub use shoal_text::csv::{Quotes, RecordFit, RecordParser, STRAY_QUOTE, TextRecords};
pub use sniffer::{SniffError, SniffedHeader};
pub use type_names::sql_type;
pub use values::{ValueFormats, shorten_value, type_name};

/// The remedy for a quote that is stray or never closed.
pub const QUOTE_HINT: &str = "close it, or write a quote that belongs to the value twice; where quotes mean nothing: \
                              read_csv('…', quote => '')";

/// The CSV dialect of one file.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct CsvDialect {
    pub delimiter: u8,
    pub quote: Option<u8>,
    /// The character that escapes a quote inside quotes. Doubling the quote works too.
    pub escape: Option<u8>,
    /// Lines that start with this character are skipped.
    pub comment: Option<u8>,
    /// The number of bytes before the first row: the preamble and the header.
    pub skipped_bytes: u64,
    pub spelling: ValueFormats,
    /// Values that are NULL, besides the empty one.
    pub nulls: Vec<String>,
    /// A space follows every delimiter and is not part of the value.
    pub is_spaced: bool,
    /// Short records are padded with NULLs.
    pub pads: bool,
    /// Records that do not fit the schema are dropped.
    pub drops: bool,
    /// A blank line before a row is a row, because the file has one column.
    pub has_blank_rows: bool,
    /// The positions of the columns in which an empty field is an empty string, and not NULL.
    pub empty_text_columns: Vec<usize>,
}

impl CsvDialect {
    pub fn new(delimiter: u8) -> Self {
        Self {
            delimiter,
            quote: Some(b'"'),
            escape: None,
            comment: None,
            skipped_bytes: 0,
            spelling: ValueFormats::default(),
            nulls: Vec::new(),
            is_spaced: false,
            pads: false,
            drops: false,
            has_blank_rows: false,
            empty_text_columns: Vec::new(),
        }
    }

    /// Whether a cutter that uses `delimiter` finds this dialect's record boundaries.
    pub fn ends_as_cut(&self, delimiter: u8) -> bool {
        self.delimiter == delimiter && self.quote == Some(b'"') && self.escape.is_none() && self.comment.is_none()
    }

    /// Returns the decimal mark, unless it is a mere default. Only a file with semicolons has had to show its point.
    pub fn evident_decimal(&self) -> Option<values::DecimalMark> {
        Some(self.spelling.decimal).filter(|mark| *mark != values::DecimalMark::Point || self.delimiter == b';')
    }

    /// Returns a field's value, without the space after the delimiter.
    #[inline]
    pub fn value<'a>(&self, column: usize, field: &'a str) -> &'a str {
        if self.is_spaced && column > 0 { field.strip_prefix(' ').unwrap_or(field) } else { field }
    }

    #[inline]
    pub fn is_null(&self, text: &str) -> bool {
        text.is_empty() || self.nulls.iter().any(|null| null == text)
    }

    /// Whether a field is an empty string and not NULL: it is `""`, or its column has another text for NULL.
    pub fn is_empty_text(&self, texts: &TextRecords<'_>, record: usize, at: usize) -> bool {
        let ((text, is_quoted), width) = (texts.field_and_quoting(record, at), texts.width(record));
        if !text.is_empty() || at >= width {
            return false;
        }
        // Without a word for NULL, writers put `""` for it where the line would be blank.
        let is_null = if self.nulls.is_empty() { width == 1 } else { self.nulls.iter().any(String::is_empty) };
        is_quoted && !is_null || self.empty_text_columns.contains(&at)
    }
}

impl From<&CsvDialect> for Syntax {
    fn from(dialect: &CsvDialect) -> Self {
        let CsvDialect { delimiter, quote, escape, comment, has_blank_rows, .. } = *dialect;
        Self { delimiter, quote, escape, comment, has_blank_rows }
    }
}
