//! Chunks in use by readers and jobs here, even if their objects are removed.

use std::collections::BTreeMap;
use std::ops::Bound;
use std::sync::Arc;

use parking_lot::Mutex;
use shoal_types::ChunkId;

/// Chunks in use, and by how many.
#[derive(Default, Clone)]
pub struct ChunkHolds(Arc<Mutex<BTreeMap<ChunkId, usize>>>);

/// Protects its chunks from garbage collection on all peers, for as long as it lives.
pub struct Hold {
    holds: ChunkHolds,
    chunks: Vec<ChunkId>,
}

impl ChunkHolds {
    /// Counts as a use of the chunks until the result is dropped.
    pub fn hold(&self, chunks: Vec<ChunkId>) -> Hold {
        let mut holds = self.0.lock();
        for chunk in &chunks {
            *holds.entry(*chunk).or_default() += 1;
        }
        Hold { holds: self.clone(), chunks }
    }

    pub(crate) fn contains(&self, chunk: ChunkId) -> bool {
        self.0.lock().contains_key(&chunk)
    }

    /// The chunks in use in the order of their ids, after `after`, at most `limit`.
    pub(crate) fn page(&self, after: Option<ChunkId>, limit: usize) -> Vec<ChunkId> {
        let from = after.map_or(Bound::Unbounded, Bound::Excluded);
        self.0.lock().range((from, Bound::Unbounded)).map(|(chunk, _)| *chunk).take(limit).collect()
    }
}

impl Drop for Hold {
    fn drop(&mut self) {
        let mut holds = self.holds.0.lock();
        for chunk in &self.chunks {
            if let Some(count) = holds.get_mut(chunk) {
                *count -= 1;
                if *count == 0 {
                    holds.remove(chunk);
                }
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_chunk_is_in_use_until_the_last_who_uses_it_has_gone() {
        let holds = ChunkHolds::default();
        let mut chunks: Vec<ChunkId> = (0..3u8).map(|n| ChunkId::of(&[n])).collect();
        chunks.sort();
        let first = holds.hold(chunks.clone());
        let second = holds.hold(vec![chunks[1]]);
        assert_eq!(holds.page(None, 2), chunks[..2]);
        assert_eq!(holds.page(Some(chunks[1]), 2), chunks[2..]);
        drop(first);
        assert_eq!(holds.page(None, 9), [chunks[1]]);
        drop(second);
        assert!(holds.page(None, 9).is_empty());
    }
}
