//! The values of a function's job, stored as chunks because they are too many for its request.
//!
//! The object has no name. The job holds its chunks, and garbage collection deletes them afterwards.

use bytes::Bytes;
use futures::{StreamExt, stream};
use serde::{Deserialize, Serialize};
use shoal_runtime::{Peer, UnpublishedObject};
use shoal_types::{ChunkId, Result};

use crate::plan::split_values;
use crate::request::JobInput;

/// The most bytes of values in a request. Every peer that runs a task of the job gets all of those.
const INLINE_BYTES_MAX: usize = 32 << 20;

/// The bytes that are handed to the store at once.
const PIECE_BYTES: usize = 1 << 20;

/// Where each task finds its records.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub struct StoredValues {
    pub(crate) count: u64,
    pub(crate) parts: Vec<Vec<ChunkRange>>,
}

#[derive(Debug, Clone, Serialize, Deserialize)]
pub(crate) struct ChunkRange {
    pub(crate) chunk: ChunkId,
    pub(crate) start: u32,
    pub(crate) end: u32,
}

/// Moves many values out of a request. The returned object keeps their chunks, and goes to the job.
pub(crate) async fn store_large_values(peer: &Peer, input: &mut JobInput) -> Result<Option<UnpublishedObject>> {
    let JobInput::Values { count, records } = input else { return Ok(None) };
    if records.len() <= INLINE_BYTES_MAX {
        return Ok(None);
    }
    let pieces: Vec<Result<Bytes>> = records.chunks(PIECE_BYTES).map(|piece| Ok(records.slice_ref(piece))).collect();
    let object = peer.store_unnamed(stream::iter(pieces).boxed()).await?;
    let chunks = object.content.chunks.iter().rev();
    let mut unassigned = chunks.map(|chunk| ChunkRange { chunk: chunk.id, start: 0, end: chunk.bytes }).collect();
    let parts = split_values(records, *count).iter().map(|part| take_ranges(&mut unassigned, part.len())).collect();
    *input = JobInput::StoredValues(StoredValues { count: *count, parts });
    Ok(Some(object))
}

/// Takes so many bytes off the top of a stack of ranges.
fn take_ranges(stack: &mut Vec<ChunkRange>, mut bytes: usize) -> Vec<ChunkRange> {
    let mut taken = Vec::new();
    while bytes > 0
        && let Some(range) = stack.pop()
    {
        let length = bytes.min((range.end - range.start) as usize);
        let cut = range.start + length as u32;
        taken.push(ChunkRange { end: cut, ..range });
        stack.extend((cut < range.end).then_some(ChunkRange { start: cut, ..range }));
        bytes -= length;
    }
    taken
}
