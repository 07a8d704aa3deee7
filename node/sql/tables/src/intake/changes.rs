//! The changes of a source with a primary key. A delete has only its key, whatever is NOT NULL.

use std::collections::BTreeMap;
use std::sync::Arc;

use arrow::array::{Array, ArrayRef, AsArray, BooleanArray};
use arrow::compute::nullif;
use arrow::datatypes::{Field, Fields, Schema, SchemaRef};
use arrow::error::ArrowError;
use shoal_ports::RejectedRecord;

use super::IntakeTarget;
use super::values::{RowFaults, ValueText};

/// An update that has NULL in the place of some values, which the earlier row of its key has.
#[derive(Debug)]
pub struct PartialRow {
    /// Its place among all rows.
    pub row: usize,
    /// The places of those columns.
    pub unchanged: Vec<usize>,
    /// The columns that its event has no field for, as after a rename. They keep their values too, with a report.
    pub absent: Vec<usize>,
    /// What it is without an earlier row, if any column is `unchanged`.
    pub rejected: RejectedRecord,
}

/// What an event of a database has beside its values. A bad one deletes its key, whose row it has outdated.
#[derive(Default)]
pub(super) struct EventNote {
    /// The columns whose values the database has left out.
    pub unchanged: Vec<usize>,
    pub absent: Vec<usize>,
    pub fault: Option<String>,
}

/// By the row of a batch.
pub(super) type EventNotes = BTreeMap<usize, EventNote>;

impl EventNote {
    /// Why it is bad if its key has no earlier row.
    pub(super) fn incomplete(&self, target: &IntakeTarget<'_>) -> Option<String> {
        Some(format!(
            "the database has not sent the value of {}, which is long and unchanged, and the source has no earlier \
             row of this key; in PostgreSQL say ALTER TABLE … REPLICA IDENTITY FULL, and update the row again",
            target.schema.field(*self.unchanged.first()?).name()
        ))
    }
}

/// Whether a row is an event of a database, and its key fits.
pub(super) fn is_keyed_event(target: &IntakeTarget<'_>, columns: &[ArrayRef], events: &EventNotes, row: usize) -> bool {
    !target.key.is_empty() && events.contains_key(&row) && target.key.iter().all(|at| columns[*at].is_valid(row))
}

/// Returns a delete whose key is yet to be filled in.
pub(super) fn delete(target: &IntakeTarget<'_>) -> Vec<ValueText<'static>> {
    (0..target.schema.fields().len()).map(|at| (at == 0).then(|| "true".into())).collect()
}

/// Adds a fault for each row that lacks a value. With a primary key, it makes `_deleted` true or false, and the other
/// values of a delete NULL. A bad row becomes a delete. Returns the schema that the good rows fit.
pub(super) fn check_nulls(
    target: &IntakeTarget<'_>,
    columns: &mut [ArrayRef],
    events: &EventNotes,
    faults: &mut RowFaults,
) -> Result<SchemaRef, ArrowError> {
    let marks = columns.first().filter(|_| !target.key.is_empty()).and_then(|marks| marks.as_boolean_opt());
    let is_marked = |row: usize| marks.is_some_and(|marks| marks.is_valid(row) && marks.value(row));
    for (at, field) in target.schema.fields().iter().enumerate().filter(|(_, field)| !field.is_nullable()) {
        let is_unchanged = |row: usize| events.get(&row).is_some_and(|note| note.unchanged.contains(&at));
        let is_needed = |row: usize| target.key.contains(&at) || !is_marked(row) && !is_unchanged(row);
        for row in (0..columns[at].len()).filter(|row| columns[at].is_null(*row) && is_needed(*row)) {
            faults.entry(row).or_insert_with(|| format!("it has no value for the column {}", field.name()));
        }
    }
    let Some(marks) = marks else { return Ok(SchemaRef::clone(&target.schema)) };
    let deleted =
        BooleanArray::from(Vec::from_iter((0..marks.len()).map(|row| is_marked(row) || faults.contains_key(&row))));
    for (_, column) in columns.iter_mut().enumerate().filter(|(at, _)| !target.key.contains(at)) {
        if deleted.true_count() > 0 {
            *column = nullif(column, &deleted)?;
        }
    }
    columns[0] = Arc::new(deleted);
    let fields = target.schema.fields().iter().map(|field| Field::clone(field).with_nullable(true));
    Ok(Arc::new(Schema::new(fields.collect::<Fields>())))
}
