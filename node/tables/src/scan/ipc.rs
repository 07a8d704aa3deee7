//! Decodes Arrow IPC files and streams into batches.

use std::sync::Arc;

use arrow::array::{ArrayRef, RecordBatch, RecordBatchOptions, new_null_array};
use arrow::buffer::Buffer;
use arrow::compute::CastOptions;
use arrow::datatypes::{FieldRef, Schema, SchemaRef};
use arrow::error::ArrowError;
use arrow::ipc::reader::StreamDecoder;
use datafusion::common::nested_struct::cast_column;

use super::Decode;

/// Decodes the messages of an Arrow file or stream.
pub(super) struct ArrowDecode {
    schema: SchemaRef,
    decoder: StreamDecoder,
}

impl ArrowDecode {
    pub(super) fn new(table: &Schema, projection: &[usize]) -> Result<Self, ArrowError> {
        Ok(Self { schema: Arc::new(table.project(projection)?), decoder: StreamDecoder::new() })
    }
}

impl Decode for ArrowDecode {
    fn push(&mut self, bytes: &[u8], out: &mut Vec<RecordBatch>) -> Result<(), ArrowError> {
        let mut bytes = Buffer::from(bytes);
        while !bytes.is_empty() {
            if let Some(batch) = self.decoder.decode(&mut bytes)? {
                out.push(as_table(&batch, &self.schema)?);
            }
        }
        Ok(())
    }

    fn unfinished_bytes(&self) -> usize {
        0
    }

    fn finish(&mut self, _: &mut Vec<RecordBatch>) -> Result<(), ArrowError> {
        self.decoder.finish()
    }
}

/// Casts a file's batch to the table's schema, matching columns by name.
pub(super) fn as_table(batch: &RecordBatch, schema: &SchemaRef) -> Result<RecordBatch, ArrowError> {
    let options = CastOptions { safe: false, ..Default::default() };
    let column = |field: &FieldRef| -> Result<ArrayRef, ArrowError> {
        match batch.column_by_name(field.name()) {
            Some(values) => Ok(cast_column(values, field.data_type(), &options)?),
            None => Ok(new_null_array(field.data_type(), batch.num_rows())),
        }
    };
    let columns = schema.fields().iter().map(column).collect::<Result<_, _>>()?;
    let options = RecordBatchOptions::new().with_row_count(Some(batch.num_rows()));
    RecordBatch::try_new_with_options(Arc::clone(schema), columns, &options)
}
