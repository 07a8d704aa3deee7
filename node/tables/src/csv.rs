//! CSV as people, spreadsheets and programs write it.
//!
//! ```text
//! first bytes ─▶ head: separator, header, what stands above ─▶ Dialect
//! bytes ─▶ Records ─▶ values: texts become what the column's type says
//! ```

mod columns;
mod empties;
mod options;
mod records;
mod sniffer;
pub(crate) mod values;

use serde::{Deserialize, Serialize};

pub(crate) use columns::{Column, column};
pub(crate) use options::ColumnRef;
pub use options::Options;
pub(crate) use records::{Records, line_of};
pub use sniffer::{Complaint, HEAD_BYTES, Head, separator};
pub(crate) use values::{Spelling, shown, type_name};

/// How the records of one file are written.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Dialect {
    pub delimiter: u8,
    pub quote: Option<u8>,
    /// What makes a quote within quotes a part of the value, besides another one.
    pub escape: Option<u8>,
    /// Lines that begin with it are no records.
    pub comment: Option<u8>,
    /// Bytes before the first row: the header, and what stands above it.
    pub skipped_bytes: u64,
    pub(crate) spelling: Spelling,
    /// Values that are NULL, besides the empty one.
    pub nulls: Vec<String>,
    /// A blank stands behind every separator, and belongs to no value.
    pub is_spaced: bool,
    /// Records that lack fields have NULLs for them.
    pub pads: bool,
    /// Records that do not fit are left out.
    pub drops: bool,
}

impl Dialect {
    pub fn new(delimiter: u8) -> Self {
        Self {
            delimiter,
            quote: Some(b'"'),
            escape: None,
            comment: None,
            skipped_bytes: 0,
            spelling: Spelling::default(),
            nulls: Vec::new(),
            is_spaced: false,
            pads: false,
            drops: false,
        }
    }

    /// Whether records end where a cutter of that separator says they do.
    pub(crate) fn ends_as_cut(&self, delimiter: u8) -> bool {
        self.delimiter == delimiter && self.quote == Some(b'"') && self.escape.is_none() && self.comment.is_none()
    }

    /// The value in the field of a column.
    pub fn value<'a>(&self, column: usize, field: &'a str) -> &'a str {
        if self.is_spaced && column > 0 { field.strip_prefix(' ').unwrap_or(field) } else { field }
    }

    pub fn is_null(&self, text: &str) -> bool {
        text.is_empty() || self.nulls.iter().any(|null| null == text)
    }
}
