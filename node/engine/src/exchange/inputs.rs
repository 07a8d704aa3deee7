use std::fmt;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

use arrow::array::RecordBatch;
use arrow::datatypes::SchemaRef;
use bytes::Bytes;
use datafusion::common::Result as DfResult;
use datafusion::execution::SendableRecordBatchStream;
use datafusion::physical_plan::stream::RecordBatchStreamAdapter;
use futures::stream::{self, BoxStream, StreamExt, TryStreamExt};
use shoal_ports::TaskIo;
use shoal_types::{Error, InputPin, Result};
use tokio::sync::mpsc;

use super::answer::AnswerReader;
use super::borders::Borders;
use super::frames::spilled_frames;
use super::outputs::{Bucket, Output, Outputs};
use crate::error::external;

/// Producers from which frames are fetched at the same time, ahead of the
/// one that is being read.
pub(crate) const FETCH_AHEAD: usize = 4;

/// Frames of one producer that wait to be read.
const FRAMES_AHEAD: usize = 4;

pub(crate) type BatchStream = BoxStream<'static, DfResult<RecordBatch>>;

/// What a task reads of other tasks: for each input of its stage, the pinned
/// outputs in the fixed order of their partitions.
pub(crate) struct TaskInputs {
    pub(crate) pins: Vec<Vec<InputPin>>,
    io: Arc<dyn TaskIo>,
    outputs: Arc<Outputs>,
    fetched_bytes: Arc<AtomicU64>,
}

impl fmt::Debug for TaskInputs {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "TaskInputs({})", self.pins.len())
    }
}

impl TaskInputs {
    pub(crate) fn new(pins: Vec<Vec<InputPin>>, io: Arc<dyn TaskIo>, outputs: Arc<Outputs>) -> Self {
        Self { pins, io, outputs, fetched_bytes: Arc::default() }
    }

    pub(crate) fn fetched_bytes(&self) -> u64 {
        self.fetched_bytes.load(Ordering::Relaxed)
    }

    /// The pinned outputs of an input.
    pub(crate) fn producers(&self, input: usize) -> DfResult<&[InputPin]> {
        let pins = self.pins.get(input);
        pins.map(Vec::as_slice)
            .ok_or_else(|| external(Error::bug(format!("a task was given no pins for input {input}"))))
    }

    /// One bucket of every producer, one after the other, the next ones
    /// being fetched meanwhile.
    pub(crate) fn in_order(self: &Arc<Self>, pins: &[InputPin], bucket: u32, schema: &SchemaRef) -> BatchStream {
        let (this, schema) = (Arc::clone(self), Arc::clone(schema));
        stream::iter(pins.to_vec())
            .map(move |pin| Arc::clone(&this).open(pin, bucket, Arc::clone(&schema)))
            .buffered(FETCH_AHEAD)
            .try_flatten()
            .boxed()
    }

    /// One bucket of one producer.
    pub(crate) fn one(self: &Arc<Self>, pin: InputPin, bucket: u32, schema: &SchemaRef) -> SendableRecordBatchStream {
        let opened = Arc::clone(self).open(pin, bucket, Arc::clone(schema));
        let batches = stream::once(opened).try_flatten();
        Box::pin(RecordBatchStreamAdapter::new(Arc::clone(schema), batches))
    }

    async fn open(self: Arc<Self>, pin: InputPin, bucket: u32, schema: SchemaRef) -> DfResult<BatchStream> {
        if self.io.is_local(&pin) {
            let lost = || external(Error::OutputLost { output: pin.output, holder: pin.holder });
            let (output, bucket) = self.outputs.get(pin.output, bucket).ok_or_else(lost)?;
            return local(output, bucket, &schema);
        }
        let mut frames = self.io.fetch(pin, bucket).await.map_err(external)?;
        let (to_reader, mut arrived) = mpsc::channel::<Result<Bytes>>(FRAMES_AHEAD);
        let fetched = Arc::clone(&self.fetched_bytes);
        // The pump ends with the frames, or when nobody reads them any more.
        tokio::spawn(async move {
            while let Some(frame) = frames.next().await {
                if let Ok(frame) = &frame {
                    fetched.fetch_add(frame.len() as u64, Ordering::Relaxed);
                }
                let broken = frame.is_err();
                if to_reader.send(frame).await.is_err() || broken {
                    break;
                }
            }
        });
        let frames = stream::poll_fn(move |cx| arrived.poll_recv(cx)).boxed();
        Ok(rejoined(decoded(frames), schema))
    }
}

/// The batches of one bucket of an output that is here, by reference.
pub(crate) fn local(output: Arc<Output>, bucket: u32, schema: &SchemaRef) -> DfResult<BatchStream> {
    let Some(Bucket { spans, batches, .. }) = output.buckets.get(bucket as usize) else {
        return Err(external(Error::bug(format!("bucket {bucket} of {} was asked for", output.buckets.len()))));
    };
    // The output's memory is counted for as long as it is read.
    let held = Arc::clone(&output);
    let batches = stream::iter(0..batches.len()).map(move |at| Ok(held.buckets[bucket as usize].batches[at].clone()));
    if spans.is_empty() {
        return Ok(batches.boxed());
    }
    let frames = stream::iter(spilled_frames(&output, bucket).map_err(external)?).boxed();
    Ok(rejoined(decoded(frames).chain(batches).boxed(), Arc::clone(schema)))
}

/// Frames as the parts of batches.
fn decoded(frames: BoxStream<'static, Result<Bytes>>) -> BatchStream {
    let parts = stream::try_unfold((frames, AnswerReader::new()), |(mut frames, mut reader)| async move {
        while let Some(frame) = frames.try_next().await? {
            if let Some(part) = reader.push(frame)? {
                return Ok(Some((part, (frames, reader))));
            }
        }
        reader.finish().map(|()| None)
    });
    parts.map_err(external).boxed()
}

/// Parts as the batches that the first one announces, with the schema that the plan expects.
fn rejoined(parts: BatchStream, schema: SchemaRef) -> BatchStream {
    let mut borders = None;
    let batches = parts.try_filter_map(move |part| {
        let borders = borders.get_or_insert_with(|| Borders::announced(part.schema_ref()));
        std::future::ready(borders.push(part, &schema).map_err(external))
    });
    batches.boxed()
}
