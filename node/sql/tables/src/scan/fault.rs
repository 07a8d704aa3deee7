//! The error for a bad record, which travels inside an Arrow error.

use std::fmt;

use arrow::datatypes::{DataType, Field, Schema};
use arrow::error::ArrowError;

use crate::table::widen;

/// A record that cannot be read with the plan's schema.
#[derive(Debug, Clone, PartialEq)]
pub(crate) struct BadRecord {
    /// The record's index in the slice, from 0.
    pub record: u64,
    pub what: String,
    pub hint: String,
    /// The types that the slice needs for columns whose inferred types are too narrow.
    pub wider: Vec<(String, DataType)>,
    /// For each column that falls back to text: the first such record, the column, the value, and the previous type.
    pub text_fallbacks: Vec<(u64, String, String, String)>,
}

impl BadRecord {
    pub(crate) fn new(record: u64, what: impl Into<String>, hint: impl Into<String>) -> Self {
        Self { record, what: what.into(), hint: hint.into(), wider: Vec::new(), text_fallbacks: Vec::new() }
    }

    pub(crate) fn needs(&mut self, column: String, data_type: DataType) {
        match self.wider.iter_mut().find(|(name, _)| *name == column) {
            Some((_, known)) => *known = widen(known, &data_type, true).unwrap_or(DataType::Utf8View),
            None => self.wider.push((column, data_type)),
        }
    }

    /// Returns the schema of the columns that must be widened.
    pub(crate) fn schema(&self) -> Schema {
        Schema::new(self.wider.iter().map(|(name, wider)| Field::new(name, wider.clone(), true)).collect::<Vec<_>>())
    }
}

impl fmt::Display for BadRecord {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.what)
    }
}

impl std::error::Error for BadRecord {}

impl From<BadRecord> for ArrowError {
    fn from(fault: BadRecord) -> Self {
        Self::ExternalError(Box::new(fault))
    }
}
