//! Encodes the batches that tasks exchange, and gives a consumer the same ones from memory, a disk or another peer.
//!
//! Floats are added batch by batch, so batch boundaries affect the answer. When memory runs short, a producer spills
//! the *part* of a batch that it has so far, and the consumer joins the parts again. Each part is one message. Frames
//! may begin and end anywhere in the messages.
//!
//! ```text
//! message   length of the body (8) | flags (1) | body: a packed batch, or its length (8) and its LZ4 block
//! ```

use std::sync::Arc;

use arrow::array::RecordBatch;
use arrow::compute::concat_batches;
use arrow::datatypes::SchemaRef;
use bytes::Bytes;
use futures::stream::{self, BoxStream, StreamExt, TryStreamExt};
use shoal_arrow::batches::BatchStream;
use shoal_arrow::error::external;
use shoal_arrow::packing::{pack, unpack};
use shoal_ports::FrameStream;
use shoal_types::{Error, Result};

use super::size::row_bytes;

const LENGTH_BYTES: usize = 8;
const HEAD_BYTES: usize = LENGTH_BYTES + 1;

const STARTS_BATCH: u8 = 1;
const COMPRESSED: u8 = 2;

/// LZ4 shrinks nothing by more than this factor.
const LZ4_RATIO_MAX: usize = 255;

/// A batch, or a part of one.
#[derive(Debug, Clone)]
pub(crate) struct BatchPart {
    pub rows: RecordBatch,
    pub starts_batch: bool,
}

/// A part in the memory of its producer.
#[derive(Debug, Clone)]
pub(crate) enum KeptPart {
    Rows(BatchPart),
    /// Its message, without compression.
    Packed(Bytes),
}

impl KeptPart {
    /// Packs a part. Also returns the memory that it then holds.
    pub(super) fn packed(part: &BatchPart) -> Result<(Self, usize)> {
        let mut message = part.message()?;
        // The allocator would shrink it in place, and free nothing.
        if message.len() < message.capacity() / 4 * 3 {
            message = message[..].to_vec();
        }
        let bytes = message.capacity();
        Ok((Self::Packed(message.into()), bytes))
    }

    /// Returns the message of [`BatchPart::encode`].
    pub(super) fn encode(&self, may_compress: bool) -> Result<Bytes> {
        match self {
            Self::Rows(part) => part.encode(may_compress),
            Self::Packed(message) => Ok(if may_compress { compressed(message.clone()) } else { message.clone() }),
        }
    }

    pub(super) fn read(&self, schema: &SchemaRef) -> Result<BatchPart> {
        match self {
            Self::Rows(part) => Ok(part.clone()),
            Self::Packed(message) => BatchPart::decode(message, schema),
        }
    }
}

impl BatchPart {
    /// Encodes the part as a message. It is compressed only if that is asked for and saves an eighth.
    pub(super) fn encode(&self, may_compress: bool) -> Result<Bytes> {
        let message = self.message()?.into();
        Ok(if may_compress { compressed(message) } else { message })
    }

    fn message(&self) -> Result<Vec<u8>> {
        let mut message = Vec::with_capacity(HEAD_BYTES + row_bytes(&self.rows));
        message.resize(HEAD_BYTES, 0);
        pack(&self.rows, &mut message).map_err(|error| Error::bug(format!("packing rows: {error}")))?;
        Ok(with_head(message, if self.starts_batch { STARTS_BATCH } else { 0 }))
    }

    fn decode(message: &Bytes, schema: &SchemaRef) -> Result<Self> {
        let (flags, mut body) = (message[LENGTH_BYTES], message.slice(HEAD_BYTES..));
        if flags & COMPRESSED != 0 {
            let bytes = length_at(&body).filter(|bytes| bytes / LZ4_RATIO_MAX <= body.len());
            let bytes = bytes.ok_or_else(|| bad("a block that cannot be that long"))?;
            body = lz4_flex::block::decompress(&body[LENGTH_BYTES..], bytes).map_err(bad)?.into();
        }
        Ok(Self { rows: unpack(body, schema).map_err(bad)?, starts_batch: flags & STARTS_BATCH != 0 })
    }
}

fn compressed(message: Bytes) -> Bytes {
    let body = &message[HEAD_BYTES..];
    let block = lz4_flex::block::compress(body);
    if block.len() >= body.len() / 8 * 7 {
        return message;
    }
    let shorter = [&[0; HEAD_BYTES][..], &(body.len() as u64).to_le_bytes(), &block].concat();
    with_head(shorter, message[LENGTH_BYTES] | COMPRESSED).into()
}

/// Fills in the head, for which the message has room.
fn with_head(mut message: Vec<u8>, flags: u8) -> Vec<u8> {
    let body_bytes = (message.len() - HEAD_BYTES) as u64;
    message[..LENGTH_BYTES].copy_from_slice(&body_bytes.to_le_bytes());
    message[LENGTH_BYTES] = flags;
    message
}

/// Decodes the messages in these frames.
pub(super) fn decode_parts(frames: FrameStream, schema: &SchemaRef) -> BoxStream<'static, Result<BatchPart>> {
    let schema = Arc::clone(schema);
    let messages = stream::try_unfold((frames, Bytes::new()), |(mut frames, mut rest)| async move {
        let mut begun = Vec::new();
        loop {
            if let Some(bytes) = whole_message(&rest) {
                return Ok(Some((rest.split_to(bytes), (frames, rest))));
            }
            begun.extend_from_slice(&std::mem::take(&mut rest));
            match frames.try_next().await? {
                None if begun.is_empty() => return Ok(None),
                None => return Err(bad("the frames end within a message")),
                Some(frame) if begun.is_empty() => rest = frame,
                Some(frame) => begun.extend_from_slice(&frame),
            }
            if whole_message(&begun).is_some() {
                rest = std::mem::take(&mut begun).into();
            }
        }
    });
    messages.map(move |message| BatchPart::decode(&message?, &schema)).boxed()
}

/// Joins parts into the batches that their producer made.
pub(super) fn whole_batches(parts: BoxStream<'static, Result<BatchPart>>, schema: &SchemaRef) -> BatchStream {
    let (schema, mut begun) = (Arc::clone(schema), Vec::new());
    // `None` marks the end.
    let parts = parts.map_ok(Some).chain(stream::iter([Ok(None)]));
    let batches = parts.try_filter_map(move |part| {
        let ends_batch = !begun.is_empty() && part.as_ref().is_none_or(|part| part.starts_batch);
        // A single part is not copied.
        let batch = ends_batch.then(|| concat_batches(&schema, &std::mem::take(&mut begun)));
        begun.extend(part.map(|part| part.rows));
        std::future::ready(batch.transpose().map_err(bad))
    });
    batches.map_err(external).boxed()
}

/// Returns the length of the first message, if all of it is there.
fn whole_message(bytes: &[u8]) -> Option<usize> {
    length_at(bytes)?.checked_add(HEAD_BYTES).filter(|length| *length <= bytes.len())
}

fn length_at(bytes: &[u8]) -> Option<usize> {
    usize::try_from(u64::from_le_bytes(*bytes.first_chunk()?)).ok()
}

fn bad(what: impl std::fmt::Display) -> Error {
    Error::BadFrame { what: format!("an exchange frame: {what}") }
}

#[cfg(test)]
mod tests {
    use arrow::array::{ArrayRef, StringViewArray};
    use datafusion::common::Result as DfResult;

    use super::*;

    #[tokio::test]
    async fn batches_are_the_same_wherever_parts_and_frames_end() {
        let texts =
            StringViewArray::from_iter_values((0..90).map(|n| format!("row {n} of a text that repeats itself")));
        let all = RecordBatch::try_from_iter([("text", Arc::new(texts) as ArrayRef)]).unwrap();
        let parts = [(0, 40, true), (40, 1, false), (41, 9, false), (50, 39, true), (89, 1, true)];
        let messages = parts.map(|(start, rows, starts_batch)| {
            BatchPart { rows: all.slice(start, rows), starts_batch }.encode(start > 0).unwrap()
        });
        assert_eq!(messages[3][LENGTH_BYTES], STARTS_BATCH | COMPRESSED);
        let (bytes, schema) = (messages.concat(), all.schema());
        let read = async |bytes: &[u8], frame_bytes| -> DfResult<Vec<RecordBatch>> {
            let frames: Vec<_> = bytes.chunks(frame_bytes).map(|frame| Ok(Bytes::copy_from_slice(frame))).collect();
            whole_batches(decode_parts(stream::iter(frames).boxed(), &schema), &schema).try_collect().await
        };
        for frame_bytes in [1, 7, 100, 1700, 1 << 20] {
            let batches = read(&bytes, frame_bytes).await.unwrap();
            assert_eq!(batches, [all.slice(0, 50), all.slice(50, 39), all.slice(89, 1)]);
            assert!(read(&bytes[..bytes.len() - 1], frame_bytes).await.is_err());
        }
    }
}
