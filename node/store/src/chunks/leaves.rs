//! The leaves of chunks' hash trees, by which a part of a chunk is verified without the rest.
//!
//! A query wants a few columns of each chunk. Where chunks do not fit into
//! memory their leaves still do: they take a two-thousandth of the room.

use std::ops::Range;

use blake3::hazmat::{ChainingValue, HasherExt, Mode, merge_subtrees_non_root, merge_subtrees_root};
use blake3::{Hasher, OUT_LEN};
use bytes::Bytes;
use shoal_types::ChunkId;

use super::cache::Cache;

/// The bytes of a chunk under one leaf.
const LEAF_BYTES: usize = 64 << 10;

/// Smaller chunks are always read whole.
const CHUNK_BYTES_MIN: usize = 16 * LEAF_BYTES;

/// Leaves of chunks that this process has verified, within a budget of bytes.
pub(super) struct Leaves(Cache);

impl Leaves {
    pub(super) fn new(bytes_max: u64) -> Self {
        Self(Cache::new(bytes_max))
    }

    /// Whether the bytes are that chunk; if so, its leaves are kept. Hashes them once.
    pub(super) fn verify(&self, id: ChunkId, bytes: &[u8]) -> bool {
        if bytes.len() < CHUNK_BYTES_MIN {
            return ChunkId::of(bytes) == id;
        }
        let leaves = leaves(bytes, 0);
        let (left, right) = halves(&leaves);
        let is_good = merge_subtrees_root(&left, &right, Mode::Hash).as_bytes() == id.as_bytes();
        if is_good {
            self.0.insert(id, leaves.into_flattened().into());
        }
        is_good
    }

    /// A range of a chunk of `len` bytes, verified. `None` if the chunk must be read whole:
    /// its leaves are unknown, most of it is wanted, or `read` gives no good bytes.
    pub(super) fn part(
        &self,
        id: ChunkId,
        len: usize,
        range: Range<usize>,
        read: impl FnOnce(Range<usize>) -> Option<Bytes>,
    ) -> Option<Bytes> {
        let known = self.0.get(id).filter(|_| !range.is_empty() && range.len() < len / 2)?;
        let (first, end) = (range.start / LEAF_BYTES, range.end.div_ceil(LEAF_BYTES));
        let at = first * LEAF_BYTES;
        let bytes = read(at..(end * LEAF_BYTES).min(len))?;
        let is_good = known.get(first * OUT_LEN..end * OUT_LEN)? == leaves(&bytes, at).as_flattened();
        is_good.then(|| bytes.slice(range.start - at..range.end - at))
    }
}

/// The leaves over bytes that begin `at` a leaf of their chunk.
fn leaves(bytes: &[u8], at: usize) -> Vec<ChainingValue> {
    let leaf = |(bytes, at)| Hasher::new().set_input_offset(at).update(bytes).finalize_non_root();
    bytes.chunks(LEAF_BYTES).zip((at as u64..).step_by(LEAF_BYTES)).map(leaf).collect()
}

/// The hashes of the left and the right subtree over two or more leaves.
fn halves(leaves: &[ChainingValue]) -> (ChainingValue, ChainingValue) {
    let subtree = |leaves: &[ChainingValue]| match leaves {
        [leaf] => *leaf,
        several => {
            let (left, right) = halves(several);
            merge_subtrees_non_root(&left, &right, Mode::Hash)
        }
    };
    let (left, right) = leaves.split_at(leaves.len().next_power_of_two() / 2);
    (subtree(left), subtree(right))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn parts_of_chunks_of_any_length_are_verified() {
        for len in [16, 17, 23, 32].into_iter().flat_map(|n| [0, 1, LEAF_BYTES - 1].map(|more| n * LEAF_BYTES + more)) {
            let mut bytes = vec![0; len];
            Hasher::new().finalize_xof().fill(&mut bytes);
            let (id, bytes, leaves) = (ChunkId::of(&bytes), Bytes::from(bytes), Leaves::new(1 << 20));
            let read = |range| Some(bytes.slice(range));
            assert!(!leaves.verify(id, &vec![0; len]));
            assert_eq!(leaves.part(id, len, 0..1, read), None);
            assert!(leaves.verify(id, &bytes));
            for range in [0..1, LEAF_BYTES..2 * LEAF_BYTES, 70_000..300_000, len - 1..len] {
                assert_eq!(leaves.part(id, len, range.clone(), read), read(range.clone()), "{len}");
                let damaged = |range: Range<usize>| Some(bytes[range].iter().map(|byte| !byte).collect());
                assert_eq!(leaves.part(id, len, range, damaged), None, "{len}");
            }
        }
    }
}
