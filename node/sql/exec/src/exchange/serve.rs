//! Turns the buckets of an output into frames for another peer, or for a client.

use std::ops::Range;
use std::sync::Arc;

use arrow::ipc::CompressionType;
use bytes::Bytes;
use shoal_types::Result;

use super::frames::{answer_frames, frames_of, spilled_frames};
use super::outputs::{Bucket, TaskOutput};
use super::parts::KeptPart;

/// Smaller frames are sent together, since each frame is a write to a socket.
const SMALL_BYTES: usize = 64 << 10;
const JOINED_BYTES: usize = 192 << 10;

type Frames = Box<dyn Iterator<Item = Result<Bytes>> + Send>;

/// Returns the frames of these buckets, and encodes them lazily: Arrow IPC for an answer, and else
/// [parts](super::parts). An empty bucket of parts has no frames.
pub fn output_frames(
    output: &Arc<TaskOutput>,
    buckets: Range<u32>,
    compression: Option<CompressionType>,
) -> Result<Frames> {
    output.bucket(buckets.end.saturating_sub(1))?;
    if output.is_answer {
        return Ok(Box::new(answer_frames(output, buckets.start, compression)?));
    }
    let output = Arc::clone(output);
    let frames = buckets.flat_map(move |bucket| {
        let parts = output.buckets[bucket as usize].parts.clone();
        let encoded = parts.into_iter().flat_map(move |part| match part.encode(compression.is_some()) {
            Ok(message) => frames_of(message).into_iter().map(Ok).collect(),
            Err(error) => vec![Err(error)],
        });
        spilled_frames(&output, bucket).chain(encoded)
    });
    Ok(Box::new(join_small(frames)))
}

/// Whether the frames of these buckets take less time to make than to get from another thread.
pub fn is_quick_to_serve(output: &TaskOutput, buckets: Range<u32>, compresses: bool) -> bool {
    let buckets = output.buckets.get(buckets.start as usize..buckets.end as usize).unwrap_or_default();
    let is_packed = |bucket: &Bucket| bucket.parts.iter().all(|part| matches!(part, KeptPart::Packed(_)));
    buckets.iter().all(|bucket| bucket.spans.is_empty())
        && (buckets.iter().map(|bucket| bucket.bytes).sum::<u64>() <= SMALL_BYTES as u64
            || !output.is_answer && !compresses && buckets.iter().all(is_packed))
}

fn join_small(frames: impl Iterator<Item = Result<Bytes>>) -> impl Iterator<Item = Result<Bytes>> {
    let is_small = |frame: &Result<Bytes>| frame.as_ref().is_ok_and(|frame| frame.len() < SMALL_BYTES);
    let mut frames = frames.peekable();
    std::iter::from_fn(move || {
        let (mut joined, mut bytes) = (Vec::new(), 0);
        while bytes < JOINED_BYTES
            && let Some(Ok(frame)) = frames.next_if(is_small)
        {
            bytes += frame.len();
            joined.push(frame);
        }
        if joined.is_empty() { frames.next() } else { Some(Ok(joined.concat().into())) }
    })
}
