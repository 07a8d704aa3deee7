//! Decides what becomes of a field that no column has.
//!
//! A producer may add a field at any time, and its records must still arrive. But a misspelt column also leaves a
//! field over, and would be NULL for ever. The difference is that a misspelt column has never had a value.

use std::cell::RefCell;
use std::collections::BTreeSet;

use arrow::array::RecordBatch;
use shoal_types::{FieldUsage, LiveDefinition, Result};

use super::members::is_misspelling;
use super::{IntakeRows, IntakeTarget};

/// The rule for a field that no column has.
#[derive(Debug, Clone, Copy, Default)]
pub enum UnknownFields<'a> {
    /// Its record is bad.
    #[default]
    Refuse,
    Ignore,
    Count(&'a FieldCounter),
}

/// Observes the fields of the records of one call.
#[derive(Debug)]
pub struct FieldCounter {
    usage: RefCell<FieldUsage>,
    /// The places of the columns that no record has had a field for.
    unfilled: RefCell<Vec<usize>>,
    /// The entries of [`FieldUsage::unknown`] that may be meant for an unfilled column, and that column.
    suspects: Option<(BTreeSet<String>, String)>,
}

impl FieldCounter {
    /// Counts a field, or returns why its record is bad.
    pub(super) fn count(&self, field: &str) -> Result<(), String> {
        if let Some((suspects, column)) = &self.suspects
            && (suspects.contains(field) || suspects.contains(FieldUsage::OTHERS))
        {
            return Err(format!(
                "no column has its field '{}', and the column '{column}' has never had a value; if that is no \
                 misspelling, run: ALTER SOURCE … SET (unknown_fields = 'ignore')",
                crate::csv::shorten_value(field)
            ));
        }
        self.usage.borrow_mut().count_unknown(field, 1);
        Ok(())
    }

    /// Takes the place of each column's field in a record.
    pub(super) fn note_places(&self, places: &[Option<usize>]) {
        self.unfilled.borrow_mut().retain(|column| places[*column].is_none());
    }

    /// The fields of a CSV, Arrow or Parquet file are looked at once, and stand for all of its rows.
    pub(super) fn count_for_rows(&self, rows: u64) {
        self.usage.borrow_mut().unknown.values_mut().for_each(|values| *values = rows);
    }
}

impl IntakeTarget<'_> {
    /// Reads records and counts their unknown fields, given what earlier records have had.
    ///
    /// If a column is still without a value, a second pass sets aside the records with a new unknown field.
    ///
    /// # Errors
    /// Those of `read`.
    pub fn count_fields(
        &self,
        earlier: &FieldUsage,
        mut read: impl FnMut(&IntakeTarget<'_>) -> Result<IntakeRows>,
    ) -> Result<(IntakeRows, FieldUsage)> {
        let name = |column: usize| self.schema.field(column).name();
        let is_awaited = |column: &usize| {
            let name = name(*column);
            name != LiveDefinition::DELETED_COLUMN
                && !self.rules.metadata.contains_key(name)
                && !earlier.filled_columns.contains(name)
        };
        let awaited: Vec<usize> = (0..self.schema.fields().len()).filter(is_awaited).collect();
        let mut pass = |suspects| -> Result<(IntakeRows, FieldUsage, Vec<usize>)> {
            let counter = FieldCounter { usage: RefCell::default(), unfilled: awaited.clone().into(), suspects };
            let rows = read(&IntakeTarget { unknown_fields: UnknownFields::Count(&counter), ..self.clone() })?;
            let (mut usage, mut unfilled) = (counter.usage.into_inner(), counter.unfilled.into_inner());
            // Folders and the keys of messages fill columns too.
            let is_null = |batch: &RecordBatch, column: usize| batch.column(column).null_count() == batch.num_rows();
            unfilled.retain(|column| rows.batches.iter().all(|batch| is_null(batch, *column)));
            let filled = awaited.iter().filter(|column| !unfilled.contains(column));
            usage.filled_columns = filled.map(|column| name(*column).clone()).collect();
            Ok((rows, usage, unfilled))
        };
        let (rows, usage, unfilled) = pass(None)?;
        let misspelt = |field: &str| unfilled.iter().find(|column| is_misspelling(name(**column), field));
        let is_suspect =
            |field: &&String| !earlier.unknown.contains_key(earlier.entry_of(field)) || misspelt(field).is_some();
        let suspects: BTreeSet<String> = usage.unknown.keys().filter(is_suspect).cloned().collect();
        let column = suspects.iter().find_map(|field| misspelt(field)).or(unfilled.first());
        match column.filter(|_| !suspects.is_empty()) {
            None => Ok((rows, usage)),
            Some(column) => {
                drop(rows);
                pass(Some((suspects, name(*column).clone()))).map(|(rows, usage, _)| (rows, usage))
            }
        }
    }
}
