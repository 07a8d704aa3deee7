//! Decodes the blocks that a Rust pipeline has staged for a table.

use std::sync::Arc;

use arrow::array::RecordBatch;
use arrow::datatypes::{Schema, SchemaRef};
use arrow::error::ArrowError;
use bytes::{Buf, BytesMut};
use shoal_formats::columns::decode_block;

use super::BatchDecoder;
use super::ipc::as_table;

pub(super) struct ColumnsDecode {
    schema: SchemaRef,
    /// The bytes that are not decoded yet.
    rest: BytesMut,
}

impl ColumnsDecode {
    pub(super) fn new(table: &Schema, projection: &[usize]) -> Result<Self, ArrowError> {
        Ok(Self { schema: Arc::new(table.project(projection)?), rest: BytesMut::new() })
    }
}

impl BatchDecoder for ColumnsDecode {
    fn push(&mut self, bytes: &[u8], _: &mut Vec<RecordBatch>) -> Result<(), ArrowError> {
        self.rest.extend_from_slice(bytes);
        Ok(())
    }

    fn resume(&mut self, out: &mut Vec<RecordBatch>) -> Result<(), ArrowError> {
        if let Some((batch, length)) = decode_block(&self.rest)? {
            self.rest.advance(length);
            out.push(as_table(&batch, &self.schema)?);
        }
        Ok(())
    }

    fn unfinished_bytes(&self) -> usize {
        0
    }

    fn finish(&mut self, _: &mut Vec<RecordBatch>) -> Result<(), ArrowError> {
        self.rest.is_empty().then_some(()).ok_or_else(|| ArrowError::ParseError("it ends within a block".into()))
    }
}
