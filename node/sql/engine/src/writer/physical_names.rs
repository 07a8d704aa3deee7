//! Gives columns the names and field ids that they have in a table's files. Only times of day and intervals
//! are copied, as texts.

use std::sync::Arc;

use arrow::array::{Array, ArrayRef, AsArray, ListArray, MapArray, RecordBatch, StructArray};
use arrow::datatypes::{DataType, Fields, SchemaRef};
use arrow::error::ArrowError;

/// `schema` has the shape of the rows' own.
pub(super) fn with_physical_names(rows: &RecordBatch, schema: &SchemaRef) -> Result<RecordBatch, ArrowError> {
    RecordBatch::try_new(Arc::clone(schema), rename_all(rows.columns(), schema.fields())?)
}

fn rename_all(columns: &[ArrayRef], fields: &Fields) -> Result<Vec<ArrayRef>, ArrowError> {
    columns.iter().zip(fields).map(|(values, field)| rename(values, field.data_type())).collect()
}

fn rename(values: &ArrayRef, to: &DataType) -> Result<ArrayRef, ArrowError> {
    let nulls = values.nulls().cloned();
    Ok(match to {
        _ if values.data_type() == to => Arc::clone(values),
        DataType::Struct(fields) => {
            Arc::new(StructArray::try_new(fields.clone(), rename_all(values.as_struct().columns(), fields)?, nulls)?)
        }
        DataType::List(item) => {
            let (_, offsets, items, _) = values.as_list::<i32>().clone().into_parts();
            Arc::new(ListArray::try_new(Arc::clone(item), offsets, rename(&items, item.data_type())?, nulls)?)
        }
        DataType::Map(entry, is_sorted) => {
            let (_, offsets, entries, ..) = values.as_map().clone().into_parts();
            let entries = rename(&(Arc::new(entries) as ArrayRef), entry.data_type())?.as_struct().clone();
            Arc::new(MapArray::try_new(Arc::clone(entry), offsets, entries, nulls, *is_sorted)?)
        }
        DataType::Utf8 => arrow::compute::cast(values, to)?,
        _ => Arc::clone(values),
    })
}
