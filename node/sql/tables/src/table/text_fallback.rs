//! Explains why a column that looks numeric fell back to text.

use std::sync::Arc;

use arrow::datatypes::DataType;
use serde::{Deserialize, Serialize};
use shoal_types::Error;

use crate::csv::sql_type;
use crate::csv::values::may_be_thousands;
use crate::scan::lines_before;
use crate::snapshot::{FileSnapshot, SnapshotStore};
use crate::spelling::reader_of;

/// At most this many text fallbacks are recorded for a file.
pub(crate) const TEXT_FALLBACKS_MAX: usize = 100;

/// The first value that made a column fall back to text.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct TextFallback {
    /// The snapshot's key.
    pub file: String,
    pub column: String,
    pub value: String,
    /// The SQL name of the column's type before that value.
    pub was: String,
    /// The byte from which `line` is counted.
    pub from: u64,
    pub line: usize,
}

impl TextFallback {
    /// Returns the type that the column had before the value.
    pub fn earlier_type(&self) -> DataType {
        sql_type(&self.was).unwrap_or(DataType::Float64)
    }

    /// Builds the error for a query that computes with the column. It names the value that made the column text.
    pub async fn explain(&self, store: &Arc<SnapshotStore>) -> Option<Error> {
        let snapshot = store.snapshot(&self.file).ok()?;
        let (Self { column, value, was, .. }, place) = (self, place(snapshot, self, store).await);
        Some(Error::BadData {
            object: snapshot.name.clone(),
            what: format!("{place}: '{value}' in column '{column}' is no {was}, so the column is text"),
            hint: self.remedy(reader_of(&snapshot.name)),
        })
    }

    /// A value with digits means something, so the remedy never turns it into NULL.
    fn remedy(&self, read: &str) -> String {
        let Self { column, value, was, .. } = self;
        let is_plain = column.bytes().all(|byte| byte.is_ascii_alphanumeric() || byte == b'_');
        let column = if is_plain { column.clone() } else { format!("\"{column}\"") };
        if !value.contains(|sign: char| sign.is_ascii_digit()) {
            format!(
                "where that means nothing is known: {read}('…', nullstr => '{value}'); to compute with the others: \
                 try_cast({column} AS {was})"
            )
        } else if value.trim().parse::<f64>().is_ok() && !may_be_thousands(value, '.') {
            format!("to compute with it as a number: CAST({column} AS DOUBLE)")
        } else {
            format!(
                "say how it is written, with the options thousands, decimal_separator or dateformat of {read}; or take \
                 off what is no part of a number: CAST(replace({column}, '…', '') AS DOUBLE)"
            )
        }
    }
}

async fn place(snapshot: &FileSnapshot, text_fallback: &TextFallback, store: &Arc<SnapshotStore>) -> String {
    match lines_before(store, &Arc::new(snapshot.clone()), text_fallback.from).await {
        Some(before) => format!("line {}", before + text_fallback.line),
        None => format!("line {} from byte {}", text_fallback.line, text_fallback.from),
    }
}
