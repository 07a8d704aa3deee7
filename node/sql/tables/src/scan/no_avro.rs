//! Refuses Avro files in a build without Avro support.

use arrow::datatypes::{Schema, SchemaRef};
use arrow::error::ArrowError;

use super::BatchDecoder;

pub(crate) fn avro_schema(_: &[u8]) -> Result<SchemaRef, ArrowError> {
    Err(missing())
}

pub(super) fn avro_decoder(_: &Schema, _: &[usize]) -> Result<Box<dyn BatchDecoder>, ArrowError> {
    Err(missing())
}

fn missing() -> ArrowError {
    ArrowError::AvroError("this shoal was built without the feature that reads Avro".into())
}
