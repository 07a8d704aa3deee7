//! Converts between the Arrow layouts of one type of Spark.

use std::sync::Arc;

use arrow::array::{Array, ArrayRef, AsArray, StructArray, new_empty_array, new_null_array};
use arrow::buffer::NullBuffer;
use arrow::compute::{CastOptions, cast_with_options, concat};
use arrow::datatypes::{DataType, Field};
use datafusion::common::{Result, internal_err};
use shoal_arrow::error::external;
use shoal_spark_plan::{SparkType, StructField};

use super::lists::ListColumn;

/// Returns the same values in another layout. Fields match by position, since their names may repeat.
pub(super) fn relayout(array: &ArrayRef, to: &DataType) -> Result<ArrayRef> {
    match (array.data_type(), to) {
        (from, _) if from == to => Ok(array.clone()),
        (DataType::Null, _) => Ok(new_null_array(to, array.len())),
        (_, DataType::List(_) | DataType::Map(..)) => ListColumn::of(array)?.finish(to),
        (DataType::Struct(_), DataType::Struct(_)) => {
            structs_as(to, array.as_struct().columns(), array.nulls().cloned(), array.len())
        }
        _ => Ok(cast_with_options(array, to, &CastOptions { safe: false, ..CastOptions::default() })?),
    }
}

/// Returns structs of a type.
pub(super) fn structs_as(
    to: &DataType,
    fields: &[ArrayRef],
    nulls: Option<NullBuffer>,
    rows: usize,
) -> Result<ArrayRef> {
    let DataType::Struct(wanted) = to else { return internal_err!("{to} is no struct") };
    let fields = fields.iter().zip(wanted).map(|(field, wanted)| relayout(field, wanted.data_type()));
    Ok(Arc::new(StructArray::try_new_with_length(wanted.clone(), fields.collect::<Result<_>>()?, nulls, rows)?))
}

/// Returns structs whose fields have no names yet.
pub(super) fn structs(fields: Vec<ArrayRef>, nulls: Option<NullBuffer>, rows: usize) -> Result<ArrayRef> {
    let types = fields.iter().map(|field| Field::new("", field.data_type().clone(), true)).collect();
    Ok(Arc::new(StructArray::try_new_with_length(types, fields, nulls, rows)?))
}

/// Joins values of one type into a pool. Returns it with the position at which each part begins.
pub(super) fn pool(parts: &[&ArrayRef]) -> Result<(ArrayRef, Vec<usize>)> {
    let starts = parts.iter().scan(0, |next, part| Some(std::mem::replace(next, *next + part.len()))).collect();
    let Some(first) = parts.first() else { return Ok((new_empty_array(&DataType::Null), starts)) };
    let common = match parts.iter().map(|part| part.data_type()).find(|layout| !layout.is_null()) {
        Some(layout) if parts.iter().any(|part| part.data_type() != layout) => {
            nullable(&SparkType::of(layout).map_err(external)?).to_arrow()
        }
        _ => first.data_type().clone(),
    };
    let parts = parts.iter().map(|part| relayout(part, &common)).collect::<Result<Vec<_>>>()?;
    Ok((concat(&parts.iter().map(AsRef::as_ref).collect::<Vec<_>>())?, starts))
}

/// Returns the type with NULL allowed at all depths.
pub fn nullable(data_type: &SparkType) -> SparkType {
    match data_type {
        SparkType::Array { element, .. } => SparkType::array(nullable(element)),
        SparkType::Map { key, value, .. } => SparkType::map(nullable(key), nullable(value)),
        SparkType::Struct(fields) => SparkType::Struct(
            fields.iter().map(|field| StructField::new(&field.name, nullable(&field.data_type))).collect(),
        ),
        simple => simple.clone(),
    }
}
