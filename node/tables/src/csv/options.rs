use serde::{Deserialize, Serialize};

use super::values::Decimal;
use super::{Dialect, Spelling};

/// What a query says of how its files are written: `read_csv('…', delim => ';')`.
///
/// What it leaves out is found by looking at each file.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Options {
    pub delimiter: Option<u8>,
    /// `Some(None)` where quotes mean nothing.
    pub quote: Option<Option<u8>>,
    pub escape: Option<u8>,
    pub comment: Option<u8>,
    pub header: Option<bool>,
    /// Lines above the header.
    pub skipped_lines: usize,
    pub decimal: Option<Decimal>,
    pub thousands: Option<char>,
    pub date: Option<String>,
    pub timestamp: Option<String>,
    /// Values that are NULL, besides the empty one.
    pub nulls: Vec<String>,
    /// Names of the columns, instead of those in the files.
    pub names: Vec<String>,
    /// Types that columns have, in the words of SQL.
    pub types: Vec<(ColumnRef, String)>,
    /// No types are guessed.
    pub is_all_text: bool,
    pub pads: bool,
    pub drops: bool,
}

/// A column as a query says which.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum ColumnRef {
    Named(String),
    /// From 0.
    At(usize),
}

impl Options {
    /// The dialect of a file, as far as it was told.
    pub fn dialect(&self, delimiter: u8) -> Dialect {
        Dialect {
            delimiter: self.delimiter.unwrap_or(delimiter),
            quote: self.quote.unwrap_or(Some(b'"')),
            escape: self.escape,
            comment: self.comment,
            skipped_bytes: 0,
            spelling: Spelling {
                decimal: self.decimal.unwrap_or_default(),
                thousands: self.thousands,
                date: self.date.clone(),
                timestamp: self.timestamp.clone(),
            },
            nulls: self.nulls.clone(),
            is_spaced: false,
            pads: self.pads,
            drops: self.drops,
        }
    }
}
