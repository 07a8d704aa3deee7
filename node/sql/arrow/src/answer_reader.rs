//! Decodes the frames of a query's answer, an Arrow IPC stream, into record batches.

use std::collections::HashMap;
use std::sync::Arc;

use arrow::array::RecordBatch;
use arrow::buffer::Buffer;
use arrow::datatypes::{DataType, Schema, SchemaRef};
use arrow::error::ArrowError;
use arrow::ipc::convert::try_fb_to_schema;
use arrow::ipc::reader::read_record_batch;
use arrow::ipc::root_as_message;
use bytes::Bytes;
use shoal_types::{Error, Result};

/// The largest metadata of a message. A column takes a few hundred bytes.
pub const METADATA_BYTES_MAX: usize = 64 << 20;

/// The largest body of a message. Most fit in a frame; only a very large value comes near the limit.
const BODY_BYTES_MAX: usize = 4 << 30;

/// The marker that starts a message, before the length of its metadata.
pub const CONTINUATION: [u8; 4] = [0xff; 4];
pub const PREFIX_BYTES: usize = 8;

/// Decodes the frames of an answer incrementally.
///
/// A frame holds at most one message, so it completes at most one batch. The
/// schema is known once the first message is complete, which is most often
/// the first frame.
#[derive(Default)]
pub struct AnswerReader {
    /// The bytes received so far of a message that spans frames.
    pending: Vec<u8>,
    schema: Option<SchemaRef>,
}

impl AnswerReader {
    pub fn new() -> Self {
        Self::default()
    }

    /// Adds a frame and returns the batch that it completes, if any.
    pub fn push(&mut self, frame: Bytes) -> Result<Option<RecordBatch>> {
        let message: Buffer = if self.pending.is_empty() && is_complete(&frame)? {
            frame.into()
        } else {
            self.pending.extend_from_slice(&frame);
            if !is_complete(&self.pending)? {
                return Ok(None);
            }
            std::mem::take(&mut self.pending).into()
        };
        self.read(&message).map_err(|error| bad(error.to_string()))
    }

    /// Returns the schema, once it has arrived.
    pub fn schema(&self) -> Option<SchemaRef> {
        self.schema.clone()
    }

    /// Ends the stream. Fails if a message is incomplete.
    pub fn finish(self) -> Result<()> {
        if self.pending.is_empty() { Ok(()) } else { Err(bad("the frames end within a message".into())) }
    }

    fn read(&mut self, bytes: &Buffer) -> Result<Option<RecordBatch>, ArrowError> {
        let invalid = |what: &str| ArrowError::IpcError(what.to_owned());
        let (metadata, _) = lengths(bytes).ok_or_else(|| invalid("no message"))?;
        let message = root_as_message(&bytes[PREFIX_BYTES..PREFIX_BYTES + metadata])
            .map_err(|error| ArrowError::IpcError(error.to_string()))?;
        if let Some(schema) = message.header_as_schema() {
            if self.schema.is_some() {
                return Err(invalid("a second schema"));
            }
            self.schema = Some(Arc::new(try_fb_to_schema(schema)?));
            return Ok(None);
        }
        let rows = message.header_as_record_batch().ok_or_else(|| invalid("a message that is no batch"))?;
        let schema = self.schema.clone().ok_or_else(|| invalid("a batch before the schema"))?;
        let mut body = bytes.slice(PREFIX_BYTES + metadata);
        // Arrow aligns all buffers but the offsets of a union, on which it panics.
        if !body.as_ptr().cast::<i32>().is_aligned() && has_union(&schema) {
            body = Buffer::from_slice_ref(body.as_slice());
        }
        read_record_batch(&body, rows, schema, &HashMap::new(), None, &message.version()).map(Some)
    }
}

fn has_union(schema: &Schema) -> bool {
    schema.flattened_fields().iter().any(|field| matches!(field.data_type(), DataType::Union(..)))
}

/// Returns the lengths of a message's metadata and body, once the metadata is complete.
pub fn lengths(bytes: &[u8]) -> Option<(usize, usize)> {
    let metadata = u32::from_le_bytes(bytes.get(4..PREFIX_BYTES)?.try_into().ok()?) as usize;
    let message = root_as_message(bytes.get(PREFIX_BYTES..PREFIX_BYTES + metadata)?).ok()?;
    Some((metadata, usize::try_from(message.bodyLength()).ok()?))
}

/// Whether the bytes are exactly one message. Fails if more bytes cannot make them one.
fn is_complete(bytes: &[u8]) -> Result<bool> {
    let Some(prefix) = bytes.get(..PREFIX_BYTES) else { return Ok(false) };
    let (marker, length) = prefix.split_at(4);
    let metadata = length.try_into().map_or(usize::MAX, |length| u32::from_le_bytes(length) as usize);
    if marker != CONTINUATION || metadata == 0 || metadata > METADATA_BYTES_MAX {
        return Err(bad("no Arrow message begins here".into()));
    }
    if bytes.len() < PREFIX_BYTES + metadata {
        return Ok(false);
    }
    let (_, body) = lengths(bytes).ok_or_else(|| bad("a message's metadata does not decode".into()))?;
    if body > BODY_BYTES_MAX {
        return Err(bad(format!("a message of {body} bytes")));
    }
    match bytes.len().cmp(&(PREFIX_BYTES + metadata + body)) {
        std::cmp::Ordering::Less => Ok(false),
        std::cmp::Ordering::Equal => Ok(true),
        std::cmp::Ordering::Greater => Err(bad("bytes after a message".into())),
    }
}

fn bad(what: String) -> Error {
    Error::BadFrame { what: format!("an exchange frame: {what}") }
}

/// Decodes a complete answer into its schema and batches.
pub fn read_frames(frames: impl IntoIterator<Item = Bytes>) -> Result<(SchemaRef, Vec<RecordBatch>)> {
    let mut reader = AnswerReader::new();
    let mut batches = Vec::new();
    for frame in frames {
        batches.extend(reader.push(frame)?);
    }
    let schema = reader.schema().ok_or_else(|| Error::BadFrame { what: "an answer without a schema".into() })?;
    reader.finish()?;
    Ok((schema, batches))
}

#[cfg(test)]
mod tests {
    use arrow::array::{ArrayRef, UnionBuilder};
    use arrow::datatypes::Int32Type;
    use arrow::ipc::writer::StreamWriter;

    use super::*;

    #[test]
    fn a_union_is_read_from_a_frame_at_any_address() {
        let mut union = UnionBuilder::new_dense();
        union.append::<Int32Type>("n", 7).unwrap();
        let batch = RecordBatch::try_from_iter([("u", Arc::new(union.build().unwrap()) as ArrayRef)]).unwrap();
        let mut writer = StreamWriter::try_new(Vec::new(), &batch.schema()).unwrap();
        let schema = Bytes::from(std::mem::take(writer.get_mut()));
        writer.write(&batch).unwrap();
        for shift in 0..4 {
            let frame = Bytes::from([&vec![0; shift][..], writer.get_ref()].concat()).slice(shift..);
            assert_eq!(read_frames(vec![schema.clone(), frame]).unwrap().1, std::slice::from_ref(&batch));
        }
    }
}
