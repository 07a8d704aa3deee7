//! The syntax of CSV.
//!
//! [`RecordParser`] splits a stream into records and fields. [`Quotes`] only finds where records end, which is faster,
//! and [`delimiter`] sniffs the delimiter.

pub mod delimiter;
mod quotes;
mod records;
mod simple;

use serde::{Deserialize, Serialize};

pub use quotes::Quotes;
pub use records::{RecordFit, RecordParser, TextRecords};

/// What an error says of a record for which [`RecordParser::stray_quote`] is set.
pub const STRAY_QUOTE: &str = "a quote opens here, and is closed only in the middle of a field on a later line";

/// The characters that divide a CSV text into records and fields.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct Syntax {
    pub delimiter: u8,
    pub quote: Option<u8>,
    /// Inside quotes, the byte after this one is taken literally. Doubling the quote works too.
    pub escape: Option<u8>,
    /// Lines that start with this character are skipped.
    pub comment: Option<u8>,
    /// Whether a blank line before a record is a record of one empty field.
    pub has_blank_rows: bool,
}

impl Syntax {
    /// The syntax of RFC 4180, with any delimiter.
    pub fn new(delimiter: u8) -> Self {
        Self { delimiter, quote: Some(b'"'), escape: None, comment: None, has_blank_rows: false }
    }
}
