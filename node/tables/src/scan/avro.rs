//! Decodes Avro files into batches.

use std::io::{BufRead, Read};
use std::sync::Arc;

use arrow::array::RecordBatch;
use arrow::datatypes::{Schema, SchemaRef};
use arrow::error::ArrowError;
use arrow_avro::reader::ReaderBuilder;
use shoal_arrow::batches::BATCH_ROWS;

use super::Decode;
use super::ipc::as_table;
use crate::chunker::avro_bytes;

/// Reads an Avro file's schema from its header.
pub(crate) fn avro_schema(head: &[u8]) -> Result<SchemaRef, ArrowError> {
    Ok(avro(head)?.schema())
}

fn avro<R: BufRead>(bytes: R) -> Result<arrow_avro::reader::Reader<R>, ArrowError> {
    ReaderBuilder::new().with_batch_size(BATCH_ROWS).build(bytes)
}

/// Decodes the blocks of an Avro file.
struct AvroDecode {
    schema: SchemaRef,
    head: Vec<u8>,
    /// The bytes of an incomplete header or block.
    rest: Vec<u8>,
}

pub(super) fn avro_decoder(table: &Schema, projection: &[usize]) -> Result<Box<dyn Decode>, ArrowError> {
    Ok(Box::new(AvroDecode { schema: Arc::new(table.project(projection)?), head: Vec::new(), rest: Vec::new() }))
}

impl Decode for AvroDecode {
    fn push(&mut self, bytes: &[u8], out: &mut Vec<RecordBatch>) -> Result<(), ArrowError> {
        self.rest.extend_from_slice(bytes);
        if self.head.is_empty() {
            let Some(head) = avro_bytes(&self.rest, true).map_err(broken)? else { return Ok(()) };
            self.head = self.rest.drain(..head).collect();
        }
        let mut end = 0;
        while let Some(block) = avro_bytes(&self.rest[end..], false).map_err(broken)? {
            end += block;
        }
        if end > 0 {
            for batch in avro((&self.head[..]).chain(&self.rest[..end]))? {
                out.push(as_table(&batch?, &self.schema)?);
            }
            self.rest.drain(..end);
        }
        Ok(())
    }

    fn unfinished_bytes(&self) -> usize {
        self.rest.len()
    }

    fn finish(&mut self, _: &mut Vec<RecordBatch>) -> Result<(), ArrowError> {
        if self.rest.is_empty() { Ok(()) } else { Err(broken("it ends within a block")) }
    }
}

fn broken(what: &str) -> ArrowError {
    ArrowError::AvroError(what.into())
}
