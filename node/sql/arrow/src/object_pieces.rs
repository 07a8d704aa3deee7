//! Objects as rows: a name, and a piece of the bytes. Scans make these rows, and programs read them.

use std::sync::Arc;

use arrow::array::{BinaryArray, RecordBatch, StringArray};
use arrow::buffer::{Buffer, OffsetBuffer};
use arrow::datatypes::{DataType, Field, Schema, SchemaRef};
use arrow::error::ArrowError;

/// Returns the schema, with the columns `object` and `data`.
pub fn pieces_schema() -> SchemaRef {
    let columns = [Field::new("object", DataType::Utf8, false), Field::new("data", DataType::Binary, false)];
    Arc::new(Schema::new(columns.to_vec()))
}

/// Builds a one-row batch from a piece of an object.
pub fn piece(schema: &SchemaRef, object: &str, data: Vec<u8>) -> Result<RecordBatch, ArrowError> {
    let offsets = OffsetBuffer::from_lengths([data.len()]);
    let data = BinaryArray::try_new(offsets, Buffer::from_vec(data), None)?;
    RecordBatch::try_new(Arc::clone(schema), vec![Arc::new(StringArray::from(vec![object])), Arc::new(data)])
}
