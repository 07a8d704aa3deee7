//! Encodes an answer as frames: an Arrow IPC stream, split at its messages.

use std::sync::Arc;

use arrow::array::RecordBatch;
use arrow::datatypes::SchemaRef;
use arrow::error::ArrowError;
use arrow::ipc::CompressionType;
use arrow::ipc::writer::{IpcWriteOptions, StreamWriter};
use bytes::Bytes;
use shoal_arrow::answer_reader::AnswerReader;
use shoal_types::{Error, Result, wire};

use super::compact::compact;
use super::outputs::TaskOutput;
use super::size::row_bytes;

/// Batches are cut into messages of about this many bytes of values, so that
/// most messages are one frame.
const MESSAGE_BYTES_TARGET: usize = wire::FRAME_BYTES_MAX / 2;

/// Writes frames of one schema.
pub struct FrameEncoder {
    writer: StreamWriter<Vec<u8>>,
    /// The size of the last message. The next one gets a little more room, so that it is not moved while it grows.
    message_bytes: usize,
}

impl FrameEncoder {
    /// Returns an encoder and the frames of the schema.
    pub fn new(schema: &SchemaRef) -> Result<(Self, Vec<Bytes>)> {
        Self::with_compression(schema, Some(CompressionType::LZ4_FRAME))
    }

    fn with_compression(schema: &SchemaRef, compression: Option<CompressionType>) -> Result<(Self, Vec<Bytes>)> {
        let options = IpcWriteOptions::default().try_with_compression(compression).map_err(bug)?;
        let mut writer = StreamWriter::try_new_with_options(Vec::new(), schema, options).map_err(bug)?;
        let schema = frames_of(std::mem::take(writer.get_mut()).into());
        Ok((Self { writer, message_bytes: 0 }, schema))
    }

    /// Encodes a batch. An empty batch gives no frames.
    pub fn encode(&mut self, batch: &RecordBatch) -> Result<Vec<Bytes>> {
        let mut frames = Vec::new();
        for slice in message_slices(batch.clone()) {
            frames.extend(self.encode_message(&slice?)?);
        }
        Ok(frames)
    }

    fn encode_message(&mut self, batch: &RecordBatch) -> Result<Vec<Bytes>> {
        self.writer.get_mut().reserve((self.message_bytes + self.message_bytes / 8).min(wire::FRAME_BYTES_MAX));
        self.writer.write(batch).map_err(bug)?;
        let message = std::mem::take(self.writer.get_mut());
        self.message_bytes = message.len();
        Ok(frames_of(message.into()))
    }
}

/// Cuts a batch into the rows of each message, lazily.
fn message_slices(batch: RecordBatch) -> impl Iterator<Item = Result<RecordBatch>> {
    let rows = batch.num_rows();
    let bytes = row_bytes(&batch).max(1);
    let step = if bytes <= MESSAGE_BYTES_TARGET {
        rows.max(1)
    } else {
        (rows as u128 * MESSAGE_BYTES_TARGET as u128 / bytes as u128).clamp(1, rows.max(1) as u128) as usize
    };
    (0..rows).step_by(step).map(move |at| {
        let slice = batch.slice(at, step.min(rows - at));
        // A slice of text would be sent with the text of all rows.
        if step < rows { compact(&slice).map_err(bug) } else { Ok(slice) }
    })
}

/// Splits a message into frames of at most [`wire::FRAME_BYTES_MAX`] bytes.
pub(crate) fn frames_of(message: Bytes) -> Vec<Bytes> {
    let mut frames = Vec::with_capacity(message.len().div_ceil(wire::FRAME_BYTES_MAX));
    let mut rest = message;
    while rest.len() > wire::FRAME_BYTES_MAX {
        frames.push(rest.split_to(wire::FRAME_BYTES_MAX));
    }
    if !rest.is_empty() {
        frames.push(rest);
    }
    frames
}

/// Returns the frames of a bucket's spilled rows.
pub(super) fn spilled_frames(
    output: &Arc<TaskOutput>,
    bucket: u32,
) -> impl Iterator<Item = Result<Bytes>> + Send + use<> {
    let output = Arc::clone(output);
    let spans = output.buckets.get(bucket as usize).map(|bucket| bucket.spans.clone()).unwrap_or_default();
    spans.into_iter().map(move |span| match &output.spilled {
        Some(file) => file.read(span),
        None => Err(Error::bug("an output has spilled rows and no spill file")),
    })
}

/// Returns all frames of an answer, the schema first, and encodes them lazily. They are the same whether it was spilled
/// or not.
pub(super) fn answer_frames(
    output: &Arc<TaskOutput>,
    bucket: u32,
    compression: Option<CompressionType>,
) -> Result<impl Iterator<Item = Result<Bytes>> + Send + use<>> {
    let kept = output.bucket(bucket)?;
    let (mut encoder, schema) = FrameEncoder::with_compression(&output.schema, compression)?;
    let columns = Arc::clone(&output.schema);
    let slices = kept.parts.clone().into_iter().flat_map(move |part| {
        let (rows, error) =
            part.read(&columns).map_or_else(|error| (None, Some(error)), |part| (Some(part.rows), None));
        rows.into_iter().flat_map(message_slices).chain(error.map(Err))
    });
    let encoded = slices.map(move |slice| encoder.encode_message(&slice?)).flat_map(one_by_one);
    let mut spilled: Box<dyn Iterator<Item = Result<Bytes>> + Send> =
        Box::new(schema.into_iter().map(Ok).chain(spilled_frames(output, bucket)));
    if compression.is_none() && !kept.spans.is_empty() {
        spilled = Box::new(decompress(spilled, &output.schema)?);
    }
    Ok(spilled.chain(encoded))
}

/// Writes each message of a stream again, without compression.
fn decompress<I: Iterator<Item = Result<Bytes>>>(
    frames: I,
    schema: &SchemaRef,
) -> Result<impl Iterator<Item = Result<Bytes>> + use<I>> {
    let ((mut encoder, schema), mut reader) = (FrameEncoder::with_compression(schema, None)?, AnswerReader::new());
    let mut rewrite =
        move |frame: Result<Bytes>| reader.push(frame?)?.map_or(Ok(Vec::new()), |batch| encoder.encode_message(&batch));
    Ok(schema.into_iter().map(Ok).chain(frames.flat_map(move |frame| one_by_one(rewrite(frame)))))
}

fn one_by_one(frames: Result<Vec<Bytes>>) -> Vec<Result<Bytes>> {
    match frames {
        Ok(frames) => frames.into_iter().map(Ok).collect(),
        Err(error) => vec![Err(error)],
    }
}

fn bug(error: ArrowError) -> Error {
    Error::bug(format!("writing an exchange frame: {error}"))
}

#[cfg(test)]
mod tests {
    use arrow::array::{Int64Array, StringViewArray};
    use shoal_types::wire::FRAME_BYTES_MAX;

    use super::*;
    use shoal_arrow::answer_reader::read_frames;

    #[test]
    fn a_value_longer_than_a_frame_comes_through_in_several() {
        let noise: String = (0..3 * FRAME_BYTES_MAX as u64)
            .map(|at| char::from(b'a' + (at.wrapping_mul(0x9E37_79B9_7F4A_7C15) >> 40) as u8 % 26))
            .collect();
        let batch = RecordBatch::try_from_iter([
            ("n", Arc::new(Int64Array::from(vec![1, 2])) as _),
            ("s", Arc::new(StringViewArray::from(vec![noise.as_str(), "short"])) as _),
        ])
        .unwrap();
        let (mut encoder, mut frames) = FrameEncoder::new(&batch.schema()).unwrap();
        frames.extend(encoder.encode(&batch).unwrap());
        assert!(frames.len() > 2 && frames.iter().all(|frame| frame.len() <= FRAME_BYTES_MAX));
        let (schema, back) = read_frames(frames).unwrap();
        assert_eq!(schema, batch.schema());
        assert_eq!(arrow::compute::concat_batches(&schema, &back).unwrap(), batch);
    }

    #[test]
    fn rows_without_columns_are_counted() {
        let schema = Arc::new(arrow::datatypes::Schema::empty());
        let options = arrow::array::RecordBatchOptions::new().with_row_count(Some(7));
        let batch = RecordBatch::try_new_with_options(Arc::clone(&schema), vec![], &options).unwrap();
        let (mut encoder, mut frames) = FrameEncoder::new(&schema).unwrap();
        frames.extend(encoder.encode(&batch).unwrap());
        assert_eq!(read_frames(frames).unwrap().1, [batch]);
    }

    #[test]
    fn frames_of_two_producers_are_one_stream_without_the_second_schema() {
        let batch = RecordBatch::try_from_iter([("n", Arc::new(Int64Array::from(vec![1, 2])) as _)]).unwrap();
        let (mut first, mut frames) = FrameEncoder::new(&batch.schema()).unwrap();
        frames.extend(first.encode(&batch).unwrap());
        let (mut second, _) = FrameEncoder::new(&batch.schema()).unwrap();
        frames.extend(second.encode(&batch).unwrap());
        assert_eq!(read_frames(frames).unwrap().1.len(), 2);
    }

    #[test]
    fn frames_that_stop_in_the_middle_are_an_error() {
        let batch = RecordBatch::try_from_iter([("n", Arc::new(Int64Array::from(vec![1, 2])) as _)]).unwrap();
        let (mut encoder, mut frames) = FrameEncoder::new(&batch.schema()).unwrap();
        frames.extend(encoder.encode(&batch).unwrap());
        let last = frames.pop().unwrap();
        frames.push(last.slice(0..last.len() / 2));
        assert!(matches!(read_frames(frames), Err(Error::BadFrame { .. })));
        let garbage = AnswerReader::new().push(Bytes::from_static(b"garbage in, error out"));
        assert!(matches!(garbage, Err(Error::BadFrame { .. })));
    }
}
