//! The deletes of a source with a primary key. They have only their key, whatever is NOT NULL.

use std::sync::Arc;

use arrow::array::{Array, ArrayRef, AsArray, BooleanArray};
use arrow::compute::nullif;
use arrow::datatypes::{Field, Fields, Schema, SchemaRef};
use arrow::error::ArrowError;

use super::IntakeTarget;
use super::values::{RowFaults, ValueText};

/// Returns a delete whose key is yet to be filled in.
pub(super) fn delete(target: &IntakeTarget) -> Vec<ValueText<'static>> {
    (0..target.schema.fields().len()).map(|at| (at == 0).then(|| "true".into())).collect()
}

/// Adds a fault for each row that lacks a value. With a primary key, it makes `_deleted` true or false, and the other
/// values of a delete NULL. Returns the schema that the good rows fit.
pub(super) fn check_nulls(
    target: &IntakeTarget,
    columns: &mut [ArrayRef],
    faults: &mut RowFaults,
) -> Result<SchemaRef, ArrowError> {
    let marks = columns.first().filter(|_| !target.key.is_empty()).and_then(|marks| marks.as_boolean_opt());
    let deleted = marks.map(|marks| BooleanArray::from(Vec::from_iter(marks.iter().map(|mark| mark == Some(true)))));
    for (at, (field, column)) in target.schema.fields().iter().zip(columns.iter_mut()).enumerate() {
        let deleted = deleted.as_ref().filter(|deleted| !target.key.contains(&at) && deleted.true_count() > 0);
        let is_missing = |row: &usize| column.is_null(*row) && !deleted.is_some_and(|deleted| deleted.value(*row));
        for row in (0..if field.is_nullable() { 0 } else { column.len() }).filter(is_missing) {
            faults.entry(row).or_insert_with(|| format!("it has no value for the column {}", field.name()));
        }
        if let Some(deleted) = deleted {
            *column = nullif(column, deleted)?;
        }
    }
    let Some(deleted) = deleted else { return Ok(SchemaRef::clone(&target.schema)) };
    columns[0] = Arc::new(deleted);
    let fields = target.schema.fields().iter().map(|field| Field::clone(field).with_nullable(true));
    Ok(Arc::new(Schema::new(fields.collect::<Fields>())))
}
