//! Decodes Arrow IPC files and streams into batches, one message at a time.

use std::collections::HashMap;
use std::sync::Arc;

use arrow::array::{ArrayRef, RecordBatch, RecordBatchOptions, new_null_array};
use arrow::buffer::Buffer;
use arrow::compute::CastOptions;
use arrow::datatypes::{FieldRef, Schema, SchemaRef};
use arrow::error::ArrowError;
use arrow::ipc::reader::StreamDecoder;
use arrow::ipc::{Message, root_as_message};
use bytes::{Bytes, BytesMut};
use datafusion::common::nested_struct::cast_column;
use shoal_arrow::allowance;

use super::BatchDecoder;
use super::fault::BadRecord;
use super::implied::plan_conversion;
use crate::table::{column_names, flatten_unions};

/// A compressed batch may unpack to this many bytes, and so may all dictionaries of a file together.
const UNPACKED_BYTES_MAX: u64 = 256 << 20;

/// Decodes the messages of an Arrow file or stream.
pub(super) struct ArrowDecode {
    schema: SchemaRef,
    decoder: StreamDecoder,
    /// The bytes that are not decoded yet.
    rest: BytesMut,
    /// The unpacked size of each compressed dictionary.
    dictionary_bytes: HashMap<i64, u64>,
    /// The rows of a batch that are not converted yet, and how many to convert at once.
    pending: Option<(RecordBatch, usize)>,
}

impl ArrowDecode {
    pub(super) fn new(table: &Schema, projection: &[usize]) -> Result<Self, ArrowError> {
        let schema = Arc::new(table.project(projection)?);
        let (decoder, rest) = (StreamDecoder::new(), BytesMut::new());
        Ok(Self { schema, decoder, rest, dictionary_bytes: HashMap::new(), pending: None })
    }

    /// Returns how many rows of a batch to convert at once. Fails if even one takes too much.
    fn rows_at_once(&self, batch: &RecordBatch) -> Result<usize, ArrowError> {
        let in_file = columns_by_name(batch);
        let columns = self.schema.fields().iter().map(|field| (in_file.get(field.name()).copied(), field.data_type()));
        let (rows, bytes) = plan_conversion(columns);
        check_size("a batch unpacks to", bytes, u64::MAX).map(|()| rows)
    }

    fn convert(&mut self, batch: &RecordBatch, rows: usize, out: &mut Vec<RecordBatch>) -> Result<(), ArrowError> {
        let left = batch.num_rows().saturating_sub(rows);
        self.pending = (left > 0).then(|| (batch.slice(rows, left), rows));
        out.push(as_table(&batch.slice(0, batch.num_rows() - left), &self.schema)?);
        Ok(())
    }
}

impl BatchDecoder for ArrowDecode {
    fn push(&mut self, bytes: &[u8], _: &mut Vec<RecordBatch>) -> Result<(), ArrowError> {
        self.rest.extend_from_slice(bytes);
        Ok(())
    }

    fn resume(&mut self, out: &mut Vec<RecordBatch>) -> Result<(), ArrowError> {
        if let Some((batch, rows)) = self.pending.take() {
            return self.convert(&batch, rows, out);
        }
        while out.is_empty()
            && let Some(frame) = Frame::first_of(&self.rest)?
        {
            let unpacked = match frame.message.and_then(|message| message.header_as_dictionary_batch()) {
                Some(dictionary) => {
                    let known = self.dictionary_bytes.entry(dictionary.id()).or_default();
                    *known = frame.unpacked_bytes().saturating_add(if dictionary.isDelta() { *known } else { 0 });
                    self.dictionary_bytes.values().copied().fold(0, u64::saturating_add)
                }
                None => frame.unpacked_bytes(),
            };
            check_size("a batch unpacks to", unpacked, UNPACKED_BYTES_MAX)?;
            let end = frame.bytes;
            let mut message = Buffer::from(self.rest.split_to(end).freeze());
            if let Some(batch) = self.decoder.decode(&mut message)? {
                self.convert(&batch, self.rows_at_once(&batch)?, out)?;
            }
        }
        // Without a batch, all that is left belongs to one message.
        if out.is_empty() { check_size("a batch has", self.rest.len() as u64, u64::MAX) } else { Ok(()) }
    }

    fn unfinished_bytes(&self) -> usize {
        0
    }

    fn finish(&mut self, _: &mut Vec<RecordBatch>) -> Result<(), ArrowError> {
        if self.rest.is_empty() { self.decoder.finish() } else { Err(broken("it ends within a batch")) }
    }
}

/// Fails if `bytes` are more than this peer allows of `bytes_max`.
fn check_size(what: &str, bytes: u64, bytes_max: u64) -> Result<(), ArrowError> {
    let allowed = allowance::file_bytes(bytes_max);
    if bytes <= allowed {
        return Ok(());
    }
    let hint = allowance::hint("write the file with fewer rows in a batch", bytes_max);
    Err(BadRecord::new(0, format!("{what} more than {} MiB", allowed >> 20), hint).into())
}

/// Decodes a whole file or stream in memory, without a copy. The batches have the columns that it declares.
pub fn arrow_batches(mut rest: Bytes) -> impl Iterator<Item = Result<RecordBatch, ArrowError>> {
    let is_file = rest.starts_with(b"ARROW1");
    if is_file {
        rest = rest.slice(6 + rest[6..].iter().take_while(|byte| **byte == 0).count()..);
    }
    let (mut decoder, mut unpacked) = (StreamDecoder::new(), 0_u64);
    let mut next = move || {
        while !rest.is_empty() {
            let frame = Frame::first_of(&rest)?.ok_or_else(|| broken("it ends within a batch"))?;
            let (end, is_last) = (frame.bytes, frame.message.is_none());
            unpacked = unpacked.saturating_add(frame.unpacked_bytes());
            let allowed = allowance::file_bytes(UNPACKED_BYTES_MAX);
            if unpacked > allowed {
                return Err(broken(&format!("it unpacks to more than {} MiB", allowed >> 20)));
            }
            let message = rest.split_to(end);
            match is_last {
                // Only the footer of a file follows its stream.
                true if is_file => rest.clear(),
                true => decoder = StreamDecoder::new(),
                false => {
                    if let Some(batch) = decoder.decode(&mut Buffer::from(message))? {
                        return Ok(Some(batch));
                    }
                }
            }
        }
        Ok(None)
    };
    std::iter::from_fn(move || next().transpose())
}

/// Reads the schema in the first message of a stream. Returns `None` if `head` holds only part of that message.
pub fn arrow_schema(head: &[u8]) -> Result<Option<SchemaRef>, ArrowError> {
    let Some(frame) = Frame::first_of(head)? else { return Ok(None) };
    let mut decoder = StreamDecoder::new();
    decoder.decode(&mut Buffer::from(&head[..frame.bytes]))?;
    decoder.schema().map(Some).ok_or_else(|| broken("it does not begin with a schema"))
}

/// An encapsulated message: a length, the metadata and the body.
struct Frame<'a> {
    /// `None` marks the end of the stream.
    message: Option<Message<'a>>,
    body: &'a [u8],
    bytes: usize,
}

impl<'a> Frame<'a> {
    /// Returns `None` if `bytes` holds only part of a message.
    fn first_of(bytes: &'a [u8]) -> Result<Option<Self>, ArrowError> {
        // Streams from before Arrow 0.15 have no continuation mark.
        let rest = bytes.strip_prefix(&[0xff; 4]).unwrap_or(bytes);
        let Some((length, rest)) = rest.split_first_chunk::<4>() else { return Ok(None) };
        let Some((metadata, rest)) = rest.split_at_checked(u32::from_le_bytes(*length) as usize) else {
            return Ok(None);
        };
        let message = (!metadata.is_empty()).then(|| root_as_message(metadata)).transpose();
        let message =
            message.map_err(|_| broken("the header of a batch is malformed, or a type in it nests too deep"))?;
        let body_bytes = usize::try_from(message.map_or(0, |message| message.bodyLength()))
            .map_err(|_| broken("a batch has a negative length"))?;
        let frame = |(body, rest): (&'a [u8], &[u8])| Self { message, body, bytes: bytes.len() - rest.len() };
        Ok(rest.split_at_checked(body_bytes).map(frame))
    }

    /// Adds up the sizes with which compressed buffers begin. The decoder unpacks no more than those.
    fn unpacked_bytes(&self) -> u64 {
        let batch = self.message.and_then(|message| {
            message.header_as_record_batch().or_else(|| message.header_as_dictionary_batch()?.data())
        });
        let Some(buffers) = batch.filter(|batch| batch.compression().is_some()).and_then(|batch| batch.buffers())
        else {
            return 0;
        };
        let size = |buffer: &arrow::ipc::Buffer| {
            let size = self.body.get(usize::try_from(buffer.offset()).ok()?..)?.first_chunk::<8>()?;
            u64::try_from(i64::from_le_bytes(*size)).ok().filter(|_| buffer.length() > 0)
        };
        buffers.iter().filter_map(size).fold(0, u64::saturating_add)
    }
}

/// Casts a file's batch to the table's schema, matching columns by name.
pub(super) fn as_table(batch: &RecordBatch, schema: &SchemaRef) -> Result<RecordBatch, ArrowError> {
    let options = CastOptions { safe: false, ..Default::default() };
    let in_file = columns_by_name(batch);
    let column = |field: &FieldRef| -> Result<ArrayRef, ArrowError> {
        match in_file.get(field.name()) {
            Some(values) => Ok(cast_column(&flatten_unions(values)?, field.data_type(), &options)?),
            None => Ok(new_null_array(field.data_type(), batch.num_rows())),
        }
    };
    let columns = schema.fields().iter().map(column).collect::<Result<_, _>>()?;
    let options = RecordBatchOptions::new().with_row_count(Some(batch.num_rows()));
    RecordBatch::try_new_with_options(Arc::clone(schema), columns, &options)
}

fn columns_by_name(batch: &RecordBatch) -> HashMap<String, &ArrayRef> {
    column_names(batch.schema_ref()).into_iter().zip(batch.columns()).collect()
}

fn broken(what: &str) -> ArrowError {
    ArrowError::IpcError(what.into())
}
