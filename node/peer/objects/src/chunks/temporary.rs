//! The format of temporary chunks, and the list of those on this peer's disk.
//!
//! ```text
//!   | MARK | length of the content: u32 | content | zeros up to a multiple of LENGTH_UNIT |
//! ```
//!
//! A chunk's own bytes say that it is temporary, so the property survives repair and restarts. It only makes garbage
//! collection look at the chunk sooner. See `docs/design/handles.md`.

use std::collections::BTreeMap;
use std::time::Duration;

use bytes::Bytes;
use shoal_cluster::common::watch::Watch;
use shoal_ports::Store;
use shoal_types::{ChunkId, Error, Result};

const MARK: &[u8] = b"\0shoal temporary 1\0";

/// A prime. A search of the disk reads only the chunks whose length is a multiple of it.
const LENGTH_UNIT: usize = 4_093;

/// The most chunks in the list. Ordinary garbage collection takes care of any others.
const LISTED_MAX: usize = 1 << 20;

/// The temporary chunks on this peer's disk.
pub(crate) struct TemporaryChunks(pub(crate) Watch<BTreeMap<ChunkId, TemporaryChunk>>);

/// Times of one chunk, by the monotonic clock.
#[derive(Clone, Copy)]
pub(crate) struct TemporaryChunk {
    pub(crate) arrived: Duration,
    /// Garbage collection does not look at it before this time.
    pub(crate) due: Duration,
}

impl Default for TemporaryChunks {
    fn default() -> Self {
        Self(Watch::new(BTreeMap::new()))
    }
}

impl TemporaryChunks {
    pub(crate) fn add(&self, chunk: ChunkId, arrived: Duration, due: Duration) {
        self.0.change(|chunks| {
            if chunks.len() < LISTED_MAX {
                chunks.entry(chunk).or_insert(TemporaryChunk { arrived, due });
            }
            true
        });
    }
}

/// Builds the temporary chunk with this content, which must fit into a chunk.
pub(crate) fn wrap(content: &[u8]) -> Bytes {
    let length = (MARK.len() + size_of::<u32>() + content.len()).next_multiple_of(LENGTH_UNIT);
    let mut chunk = Vec::with_capacity(length);
    chunk.extend_from_slice(MARK);
    chunk.extend_from_slice(&(content.len() as u32).to_le_bytes());
    chunk.extend_from_slice(content);
    chunk.resize(length, 0);
    chunk.into()
}

/// Returns the content of a temporary chunk.
pub fn content_of(chunk: &Bytes) -> Result<Bytes> {
    let parts = chunk.strip_prefix(MARK).and_then(<[u8]>::split_first_chunk);
    let content = parts.and_then(|(length, rest)| rest.get(..u32::from_le_bytes(*length) as usize));
    let content = content.ok_or_else(|| Error::invalid("a handle names a chunk that is not temporary", ""))?;
    Ok(chunk.slice_ref(content))
}

pub(crate) fn is_temporary(chunk: &[u8]) -> bool {
    chunk.len().is_multiple_of(LENGTH_UNIT) && chunk.starts_with(MARK)
}

/// Whether a stored chunk is temporary. An unreadable one is not. It blocks.
pub(crate) fn is_temporary_in(store: &dyn Store, chunk: ChunkId) -> bool {
    matches!(store.chunk_len(chunk), Ok(Some(length)) if (length as usize).is_multiple_of(LENGTH_UNIT))
        && matches!(store.chunk_get(chunk, Some((0, MARK.len() as u32))), Ok(Some(start)) if start == MARK)
}
