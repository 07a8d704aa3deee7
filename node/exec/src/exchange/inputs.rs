//! Reads the outputs of a task's producers, local and remote, in a fixed order.

use std::collections::BTreeMap;
use std::fmt;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

use arrow::datatypes::SchemaRef;
use bytes::Bytes;
use datafusion::common::Result as DfResult;
use datafusion::execution::SendableRecordBatchStream;
use datafusion::physical_plan::stream::RecordBatchStreamAdapter;
use futures::stream::{self, BoxStream, StreamExt, TryStreamExt};
use shoal_arrow::answer_reader::AnswerReader;
use shoal_arrow::batches::BatchStream;
use shoal_arrow::error::external;
use shoal_ports::TaskIo;
use shoal_types::{Error, InputPin, OutputId, PeerId, Result};

use super::batch_boundaries::BatchBoundaries;
use super::fetch::RemoteFetch;
use super::frames::spilled_frames;
use super::outputs::{Bucket, Output, Outputs};

/// A group is fetched from at most this many peers, by one flow from each.
const GROUP_HOLDERS_MAX: usize = 4;

/// A group has at most this many producers.
const GROUP_PINS_MAX: usize = 1024;

/// The number of groups that are fetched at once: the one being read, and the next.
const GROUPS_AT_ONCE: usize = 2;

/// Consecutive producers that are fetched together.
#[derive(Default)]
struct FetchGroup {
    pins: Vec<InputPin>,
    /// The outputs that other peers hold.
    remote: BTreeMap<PeerId, Vec<OutputId>>,
}

/// A task's access to the outputs of other tasks.
///
/// Each input of the stage has a list of pinned outputs, in partition order.
pub struct TaskInputs {
    pub pins: Vec<Vec<InputPin>>,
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
    pub fn new(pins: Vec<Vec<InputPin>>, io: Arc<dyn TaskIo>, outputs: Arc<Outputs>) -> Self {
        Self { pins, io, outputs, fetched_bytes: Arc::default() }
    }

    pub fn fetched_bytes(&self) -> u64 {
        self.fetched_bytes.load(Ordering::Relaxed)
    }

    /// Returns the pinned outputs of an input.
    pub fn producers(&self, input: usize) -> DfResult<&[InputPin]> {
        let pins = self.pins.get(input);
        pins.map(Vec::as_slice)
            .ok_or_else(|| external(Error::bug(format!("a task was given no pins for input {input}"))))
    }

    /// Reads one bucket of each producer in turn, and prefetches the next ones.
    pub fn in_order(self: &Arc<Self>, pins: &[InputPin], bucket: u32, schema: &SchemaRef) -> BatchStream {
        let (this, schema) = (Arc::clone(self), Arc::clone(schema));
        stream::iter(self.groups(pins))
            .map(move |group| std::future::ready(this.open(group, bucket, &schema)))
            .buffered(GROUPS_AT_ONCE)
            .flatten()
            .boxed()
    }

    /// Reads one bucket of one producer.
    pub(crate) fn one(self: &Arc<Self>, pin: InputPin, bucket: u32, schema: &SchemaRef) -> SendableRecordBatchStream {
        Box::pin(RecordBatchStreamAdapter::new(Arc::clone(schema), self.in_order(&[pin], bucket, schema)))
    }

    /// Splits the pins, in order, into groups with few remote holders.
    fn groups(&self, pins: &[InputPin]) -> Vec<FetchGroup> {
        let mut groups: Vec<FetchGroup> = Vec::new();
        for pin in pins {
            let is_local = self.io.is_local(pin);
            let has_room = |group: &FetchGroup| {
                let has_flow =
                    is_local || group.remote.contains_key(&pin.holder) || group.remote.len() < GROUP_HOLDERS_MAX;
                has_flow && group.pins.len() < GROUP_PINS_MAX
            };
            let mut group = groups.pop_if(|group| has_room(group)).unwrap_or_default();
            group.pins.push(*pin);
            if !is_local {
                group.remote.entry(pin.holder).or_default().push(pin.output);
            }
            groups.push(group);
        }
        groups
    }

    /// Opens the flows of a group at once, and returns its batches.
    fn open(&self, group: FetchGroup, bucket: u32, schema: &SchemaRef) -> BatchStream {
        let fetch = |(holder, outputs)| {
            (
                holder,
                RemoteFetch::start(self.io.fetch_several(holder, outputs, bucket), Arc::clone(&self.fetched_bytes)),
            )
        };
        let fetches: BTreeMap<PeerId, RemoteFetch> = group.remote.into_iter().map(fetch).collect();
        let (outputs, schema) = (Arc::clone(&self.outputs), Arc::clone(schema));
        let batches = move |pin: InputPin| match fetches.get(&pin.holder) {
            Some(fetch) => Ok(reassemble_batches(decode_frames(fetch.next_output()), Arc::clone(&schema))),
            None => {
                let lost = || external(Error::OutputLost { output: pin.output, holder: pin.holder });
                let (output, bucket) = outputs.get(pin.output, bucket).ok_or_else(lost)?;
                read_local(output, bucket, &schema)
            }
        };
        stream::iter(group.pins).map(batches).try_flatten().boxed()
    }
}

/// Reads one bucket of a local output. Batches in memory are not copied.
pub(crate) fn read_local(output: Arc<Output>, bucket: u32, schema: &SchemaRef) -> DfResult<BatchStream> {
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
    Ok(reassemble_batches(decode_frames(frames).chain(batches).boxed(), Arc::clone(schema)))
}

/// Decodes frames into parts of batches.
fn decode_frames(frames: BoxStream<'static, Result<Bytes>>) -> BatchStream {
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

/// Reassembles parts into the batches that the first part announces, with the schema that the plan expects.
fn reassemble_batches(parts: BatchStream, schema: SchemaRef) -> BatchStream {
    let mut boundaries = None;
    let batches = parts.try_filter_map(move |part| {
        let boundaries = boundaries.get_or_insert_with(|| BatchBoundaries::from_schema(part.schema_ref()));
        std::future::ready(boundaries.push(part, &schema).map_err(external))
    });
    batches.boxed()
}
