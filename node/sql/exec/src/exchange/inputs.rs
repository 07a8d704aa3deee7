//! Reads the outputs of a task's producers, local and remote, in a fixed order.

#[cfg(test)]
mod tests;

use std::fmt;
use std::ops::Range;
use std::sync::atomic::Ordering;
use std::sync::{Arc, OnceLock};

use arrow::datatypes::SchemaRef;
use datafusion::common::Result as DfResult;
use futures::future::lazy;
use futures::stream::{self, StreamExt, TryStreamExt};
use shoal_arrow::batches::BatchStream;
use shoal_arrow::error::external;
use shoal_ports::{FrameStream, OutputSelection};
use shoal_types::{Error, InputPin};

use super::fetch::{Fetcher, OpeningFlows, ReadOrder};
use super::frames::spilled_frames;
use super::outputs::TaskOutput;
use super::parts::{decode_parts, whole_batches};

/// A merge of at most this many producers has a flow for each, and so needs no spool.
const MERGE_FLOWS_MAX: usize = 32;

/// A task's access to the outputs of other tasks.
///
/// Each input of the stage has a list of pinned outputs, in partition order.
pub struct TaskInputs {
    pub pins: Vec<Vec<InputPin>>,
    /// What the task reads in place of its own bucket, if the tasks of its stage are balanced.
    pub portion: OnceLock<InputPortion>,
    fetcher: Fetcher,
    opening: OpeningFlows,
}

/// The rows that one task of a balanced stage reads of its partitioned inputs.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct InputPortion {
    /// The same buckets of every input; none for a task that is not needed.
    pub buckets: Range<u32>,
    pub slice: Option<ProducerSlice>,
}

/// Of one input, a task reads only every `count`th producer, starting at `index`.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct ProducerSlice {
    pub input: usize,
    pub index: usize,
    pub count: usize,
}

impl fmt::Debug for TaskInputs {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "TaskInputs({})", self.pins.len())
    }
}

impl TaskInputs {
    pub fn new(pins: Vec<Vec<InputPin>>, fetcher: Fetcher) -> Self {
        Self { pins, portion: OnceLock::new(), fetcher, opening: OpeningFlows::default() }
    }

    pub fn fetched_bytes(&self) -> u64 {
        self.fetcher.fetched_bytes.load(Ordering::Relaxed)
    }

    /// Returns the pinned outputs of an input.
    pub fn producers(&self, input: usize) -> DfResult<&[InputPin]> {
        let pins = self.pins.get(input);
        pins.map(Vec::as_slice)
            .ok_or_else(|| external(Error::bug(format!("a task was given no pins for input {input}"))))
    }

    /// Reads the same selection of each producer in turn. Nothing is fetched until the stream is polled.
    pub fn in_order(
        self: &Arc<Self>,
        pins: &[InputPin],
        selection: OutputSelection,
        schema: &SchemaRef,
    ) -> BatchStream {
        let (this, pins, schema) = (Arc::clone(self), pins.to_vec(), Arc::clone(schema));
        let open = lazy(move |_| {
            let fetched = this.fetcher.start(&pins, selection.number(), ReadOrder::OneByOne, &this.opening);
            let read = move |(pin, frames)| this.read(pin, frames, &selection, &schema);
            stream::iter(pins.into_iter().zip(fetched)).map(read).try_flatten()
        });
        stream::once(open).flatten().boxed()
    }

    /// Reads one bucket of each producer as a stream of its own.
    pub(super) fn side_by_side(
        self: &Arc<Self>,
        pins: &[InputPin],
        bucket: u32,
        schema: &SchemaRef,
    ) -> DfResult<Vec<BatchStream>> {
        let selection = OutputSelection::bucket(bucket);
        if pins.len() <= MERGE_FLOWS_MAX {
            return Ok(pins.iter().map(|pin| self.in_order(&[*pin], selection.clone(), schema)).collect());
        }
        let fetched = self.fetcher.start(pins, bucket, ReadOrder::Interleaved, &self.opening);
        pins.iter().zip(fetched).map(|(pin, frames)| self.read(*pin, frames, &selection, schema)).collect()
    }

    /// Reads one output: from its frames if it is fetched, and else from this peer.
    fn read(
        &self,
        pin: InputPin,
        frames: Option<FrameStream>,
        selection: &OutputSelection,
        schema: &SchemaRef,
    ) -> DfResult<BatchStream> {
        if let Some(frames) = frames {
            return Ok(whole_batches(decode_parts(frames, schema), schema));
        }
        let lost = || external(Error::OutputLost { output: pin.output, holder: pin.holder });
        let (output, buckets) = self.fetcher.outputs.get(pin.output, selection).ok_or_else(lost)?;
        let schema = Arc::clone(schema);
        Ok(stream::iter(buckets)
            .map(move |bucket| read_local(Arc::clone(&output), bucket, &schema))
            .try_flatten()
            .boxed())
    }
}

/// Reads one bucket of a local output.
pub(crate) fn read_local(output: Arc<TaskOutput>, bucket: u32, schema: &SchemaRef) -> DfResult<BatchStream> {
    let kept = output.bucket(bucket).map_err(external)?;
    // The output's memory is counted for as long as it is read.
    let held = Arc::clone(&output);
    let parts =
        stream::iter(0..kept.parts.len()).map(move |at| held.buckets[bucket as usize].parts[at].read(&held.schema));
    if kept.spans.is_empty() {
        return Ok(parts.map(|part| Ok(part.map_err(external)?.rows)).boxed());
    }
    let spilled = decode_parts(stream::iter(spilled_frames(&output, bucket)).boxed(), schema);
    Ok(whole_batches(spilled.chain(parts).boxed(), schema))
}
