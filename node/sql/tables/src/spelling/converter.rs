//! Converts the text columns of a scan's batches to the types that the table gives them.

use std::collections::BTreeSet;
use std::sync::Arc;

use arrow::array::{ArrayRef, AsArray, RecordBatch, RecordBatchOptions};
use arrow::compute::cast;
use arrow::datatypes::{DataType, Field, Schema, SchemaRef};
use arrow::error::ArrowError;
use datafusion::common::Result as DfResult;
use serde::{Deserialize, Serialize};
use shoal_arrow::error::external;
use shoal_arrow::type_names::sql_type_name;
use shoal_formats::spelling::Spelling;
use shoal_types::Error;

use super::leaves::{leaves, map_leaf, with_leaf_type};
use super::{Reading, reader_of};
use crate::csv::shorten_value;
use crate::scan::RecordScan;
use crate::snapshot::FileSnapshot;
use crate::table::SchemaCorrection;

/// A correction has at most this many values of a column.
const LATE_VALUES_MAX: usize = 256;

/// A column, or a member of a nested one, that is decoded as text and then converted.
///
/// If the table has it as text, no sample had a value for it, and the first value corrects the schema.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct ScannedText {
    pub path: Vec<String>,
    pub spelling: Option<Spelling>,
    /// Arrow's name of the type that the query gives, by which `ignore_errors` skips rows.
    pub given: Option<String>,
}

impl ScannedText {
    pub(crate) fn given_reading(&self) -> Option<Reading> {
        Some(Reading { data_type: self.given.as_ref()?.parse().ok()?, spelling: self.spelling })
    }
}

/// Values that no sample had, and that do not fit the reading of their column.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct LateValues {
    pub path: Vec<String>,
    pub values: Vec<String>,
}

pub(crate) struct TextConverter {
    /// The table as its decoders see it.
    pub(crate) decoded: SchemaRef,
    /// Each with the index of its column in a batch, and whether the query gave its type.
    conversions: Vec<(usize, Vec<String>, Reading, bool)>,
    output: SchemaRef,
}

impl TextConverter {
    /// Returns `None` if the scan reads no such column.
    pub(crate) fn new(table: &Schema, scan: &RecordScan) -> DfResult<Option<Self>> {
        if scan.texts.is_empty() {
            return Ok(None);
        }
        let mut conversions = Vec::new();
        for (column, path, data_type) in leaves(table) {
            let Some(at) = scan.projection.iter().position(|wanted| *wanted == column) else { continue };
            let Some(text) = scan.texts.iter().find(|text| text.path == path) else { continue };
            let is_told = scan.told.contains(&path[0]);
            conversions.push((at, path, Reading { data_type, spelling: text.spelling }, is_told));
        }
        let (decoded, output) = (Arc::new(as_decoded(table, &scan.texts)), Arc::new(table.project(&scan.projection)?));
        Ok((!conversions.is_empty()).then_some(Self { decoded, conversions, output }))
    }

    /// Converts a batch of a file. Values that do not fit are a schema correction, or an error if the type was given.
    pub(crate) fn convert(&self, batch: &RecordBatch, file: &FileSnapshot) -> DfResult<RecordBatch> {
        let (mut columns, mut late) = (batch.columns().to_vec(), Vec::new());
        for (at, path, reading, is_told) in &self.conversions {
            let read = |texts: &ArrayRef| {
                let (values, misfits) = reading.read_or_list_misfits(texts).map_err(Err)?;
                match () {
                    () if !misfits.is_empty() => Err(Ok(misfits)),
                    () if reading.data_type.is_string() => Ok(Arc::clone(texts)),
                    () => Ok(values),
                }
            };
            match map_leaf(&columns[*at], &path[1..], &read) {
                Ok(values) => columns[*at] = values,
                Err(misfits) if *is_told => {
                    return Err(external(not_of_given_type(file, &path[0], reading, &misfits?)));
                }
                Err(misfits) => late.push(LateValues { path: path.clone(), values: misfits? }),
            }
        }
        if !late.is_empty() {
            return Err(external(correction(&file.key, &file.name, late)));
        }
        let options = RecordBatchOptions::new().with_row_count(Some(batch.num_rows()));
        Ok(RecordBatch::try_new_with_options(Arc::clone(&self.output), columns, &options)?)
    }
}

/// Returns a table's columns as its decoders see them: with text in place of the values that are converted.
pub(crate) fn as_decoded(table: &Schema, texts: &[ScannedText]) -> Schema {
    let mut fields: Vec<Field> = table.fields().iter().map(|field| field.as_ref().clone()).collect();
    for ScannedText { path, .. } in texts {
        let Some(field) = fields.iter_mut().find(|field| *field.name() == path[0]) else { continue };
        let written = if field.data_type().is_nested() { DataType::Utf8 } else { DataType::Utf8View };
        let decoded = with_leaf_type(field.data_type(), &path[1..], &written);
        field.set_data_type(decoded);
    }
    Schema::new(fields)
}

impl Reading {
    /// Returns the values of texts, and some of the texts that do not fit.
    pub(super) fn read_or_list_misfits(&self, texts: &ArrayRef) -> Result<(ArrayRef, Vec<String>), ArrowError> {
        let texts = cast(texts, &DataType::Utf8View)?;
        let (values, rows) = self.read(texts.as_string_view());
        let mut known = BTreeSet::new();
        let misfits = rows.into_iter().map(|row| texts.as_string_view().value(row)).filter(|text| known.insert(*text));
        Ok((values, misfits.take(LATE_VALUES_MAX).map(shorten_value).collect()))
    }
}

/// Returns the error that has the query planned again with these values. There is at least one.
pub(super) fn correction(key: &str, object: &str, late: Vec<LateValues>) -> Error {
    let what = format!("'{}' in column '{}' is unlike the values before it", late[0].values[0], late[0].path.join("."));
    let hint = format!("read the column as text, with the option types of {}", reader_of(object));
    match SchemaCorrection::notes_of_late_values(key, late) {
        Ok(notes) => Error::WrongGuess { object: object.to_owned(), what, hint, notes },
        Err(error) => error,
    }
}

fn not_of_given_type(file: &FileSnapshot, column: &str, reading: &Reading, misfits: &[String]) -> Error {
    let what = format!("'{}' in column '{column}' is no {}", misfits[0], sql_type_name(&reading.data_type));
    let hint = format!("read the column as text: {}('…', types => {{'{column}': 'VARCHAR'}})", reader_of(&file.name));
    Error::BadData { object: file.name.clone(), what, hint }
}
