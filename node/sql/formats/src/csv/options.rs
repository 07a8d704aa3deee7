//! The CSV options that a query gives.

use serde::{Deserialize, Serialize};

use super::values::DecimalMark;
use super::{CsvDialect, ValueFormats};

/// The CSV options that a query gives, as in `read_csv('…', delim => ';')`.
///
/// The others are sniffed from each file.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct CsvOptions {
    pub delimiter: Option<u8>,
    /// `Some(None)` turns quoting off.
    pub quote: Option<Option<u8>>,
    pub escape: Option<u8>,
    pub comment: Option<u8>,
    pub header: Option<bool>,
    /// Lines above the header.
    pub skipped_lines: usize,
    /// Whether a line of units follows the header.
    pub has_units: Option<bool>,
    pub decimal: Option<DecimalMark>,
    pub thousands: Option<char>,
    pub date: Option<String>,
    pub timestamp: Option<String>,
    /// Values that are NULL, besides the empty one.
    pub nulls: Vec<String>,
    /// The columns in which an empty field is an empty string.
    pub empty_text_columns: Vec<String>,
    /// Column names that replace those in the files.
    pub names: Vec<String>,
    /// Texts that are no likely names. A header that has one is not presumed.
    pub doubted_names: Vec<String>,
    /// Column types, by their SQL names.
    pub types: Vec<(ColumnRef, String)>,
    /// Turns type inference off.
    pub is_all_text: bool,
    pub pads: bool,
    pub drops: bool,
    /// Takes first lines that look like comments or empty rows for records, and keeps a space after a separator.
    pub is_verbatim: bool,
}

/// A reference to a column, by name or by position.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum ColumnRef {
    Named(String),
    /// The position, counted from 0.
    At(usize),
}

impl CsvOptions {
    /// Builds a dialect from the given options, with defaults for the rest.
    pub fn dialect(&self, delimiter: u8) -> CsvDialect {
        CsvDialect {
            delimiter: self.delimiter.unwrap_or(delimiter),
            quote: self.quote.unwrap_or(Some(b'"')),
            escape: self.escape,
            comment: self.comment,
            skipped_bytes: 0,
            spelling: ValueFormats {
                decimal: self.decimal.unwrap_or_default(),
                thousands: self.thousands,
                date: self.date.clone(),
                timestamp: self.timestamp.clone(),
            },
            nulls: self.nulls.clone(),
            is_spaced: false,
            pads: self.pads,
            drops: self.drops,
            has_blank_rows: false,
            empty_text_columns: Vec::new(),
        }
    }
}
