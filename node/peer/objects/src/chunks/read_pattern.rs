use std::collections::BTreeMap;

use parking_lot::Mutex;
use shoal_types::ChunkId;

/// Counts range reads of remote chunks. A client that reads many
/// ranges is better off with the whole chunk in memory.
#[derive(Default)]
pub(crate) struct RangeReads(Mutex<BTreeMap<ChunkId, u32>>);

impl RangeReads {
    /// Ranges of a chunk that are read one by one; the next read fetches all of it.
    const ALONE_MAX: u32 = 2;

    /// Chunks that are counted. When there are more, counting starts anew, which costs
    /// some extra range reads.
    const CHUNKS_MAX: usize = 4_096;

    /// Counts a read; returns whether to fetch only the range.
    pub(crate) fn fetch_range_only(&self, chunk: ChunkId) -> bool {
        let counts = &mut *self.0.lock();
        if counts.len() >= Self::CHUNKS_MAX && !counts.contains_key(&chunk) {
            counts.clear();
        }
        let count = counts.entry(chunk).or_default();
        *count += 1;
        let fetch_range_only = *count <= Self::ALONE_MAX;
        if !fetch_range_only {
            counts.remove(&chunk);
        }
        fetch_range_only
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn who_reads_range_after_range_is_brought_the_whole() {
        let ranges = RangeReads::default();
        let alone: Vec<bool> = (0..4).map(|_| ranges.fetch_range_only(ChunkId::of(b"x"))).collect();
        assert_eq!(alone, [true, true, false, true]);
        for n in 0..RangeReads::CHUNKS_MAX * 2 {
            ranges.fetch_range_only(ChunkId::of(&n.to_le_bytes()));
        }
        assert!(ranges.0.lock().len() <= RangeReads::CHUNKS_MAX);
    }
}
