//! The leaves of chunks' hash trees, by which a part of a chunk is verified without the rest.
//!
//! A query wants a few columns of each chunk. Where chunks do not fit into
//! memory their leaves still do: they take a two-thousandth of the room.
//!
//! The leaves of a chunk of Parquet are also written to a file when the chunk is stored, so that even the first query
//! reads only its columns. The file is a hint: it is not synced, and is checked against the chunk's name.

use std::io;
use std::ops::Range;
use std::sync::Arc;

use blake3::hazmat::{ChainingValue, HasherExt, Mode, merge_subtrees_non_root, merge_subtrees_root};
use blake3::{Hasher, OUT_LEN};
use bytes::Bytes;
use shoal_ports::Disk;
use shoal_types::{ChunkId, SliceProof};

use super::cache::Cache;

/// The bytes of a chunk under one leaf.
const LEAF_BYTES: usize = SliceProof::GROUP_BYTES as usize;

/// Smaller chunks are always read whole.
pub(super) const CHUNK_BYTES_MIN: usize = 16 * LEAF_BYTES;

/// The directory of the files of leaves, which have the names of their chunks.
const LEAVES: &str = "leaves";

/// How Parquet begins: a file, and a page of each of the three kinds.
const PARQUET_STARTS: [&[u8]; 4] = [b"PAR1", b"\x15\x00\x15", b"\x15\x04\x15", b"\x15\x06\x15"];

/// Verified leaves of chunks, within a budget of bytes, and their files.
pub(super) struct Leaves {
    known: Cache,
    disk: Arc<dyn Disk>,
}

impl Leaves {
    /// Removes the files of chunks that are gone, as a crash may leave them.
    pub(super) fn open(disk: Arc<dyn Disk>, bytes_max: u64, is_here: impl Fn(ChunkId) -> bool) -> Self {
        for name in disk.list(LEAVES).unwrap_or_default() {
            if !name.parse().is_ok_and(&is_here) {
                let _ = disk.remove(&format!("{LEAVES}/{name}"));
            }
        }
        Self { known: Cache::new(bytes_max), disk }
    }

    /// Writes the leaves of a new chunk if it looks like Parquet. Other chunks are not worth a second hash.
    pub(super) fn write(&self, id: ChunkId, bytes: &[u8]) -> io::Result<()> {
        if bytes.len() < CHUNK_BYTES_MIN || !PARQUET_STARTS.iter().any(|start| bytes.starts_with(start)) {
            return Ok(());
        }
        self.disk.make_dir(LEAVES)?;
        self.disk.open(&file(id), true)?.write_at(0, leaves(bytes, 0).as_flattened())
    }

    /// Removes the file of a chunk of `len` bytes, if there is one.
    pub(super) fn remove(&self, id: ChunkId, len: usize) {
        if len >= CHUNK_BYTES_MIN {
            // If it stays, the next start removes it.
            let _ = self.disk.remove(&file(id));
        }
    }

    /// Whether the bytes are that chunk; if so, its leaves are kept. Hashes them once.
    pub(super) fn verify(&self, id: ChunkId, bytes: &[u8]) -> bool {
        if bytes.len() < CHUNK_BYTES_MIN {
            return ChunkId::of(bytes) == id;
        }
        self.keep_if_good(id, leaves(bytes, 0))
    }

    /// Returns the leaves of a chunk of `len` bytes, from memory or from their file.
    fn get(&self, id: ChunkId, len: usize) -> Option<Bytes> {
        self.known.get(id).or_else(|| {
            let file = (len >= CHUNK_BYTES_MIN).then(|| self.disk.open(&file(id), false))?.ok()?;
            let mut leaves = vec![[0; OUT_LEN]; len.div_ceil(LEAF_BYTES)];
            file.read_at(0, leaves.as_flattened_mut()).ok()?;
            self.keep_if_good(id, leaves).then(|| self.known.get(id))?
        })
    }

    fn keep_if_good(&self, id: ChunkId, leaves: Vec<ChainingValue>) -> bool {
        let (left, right) = halves(&leaves);
        let is_good = merge_subtrees_root(&left, &right, Mode::Hash).as_bytes() == id.as_bytes();
        if is_good {
            self.known.insert(id, leaves.into_flattened().into());
        }
        is_good
    }

    /// The proof of a range, if the chunk's leaves are known.
    pub(super) fn prove(&self, id: ChunkId, len: u32, range: (u32, u32)) -> Option<SliceProof> {
        let known = self.get(id, len as usize)?;
        let (leaves, _) = known.as_chunks::<OUT_LEN>();
        Some(SliceProof::with_hashes(len, range, &|at, bytes| {
            subtree(&leaves[at as usize / LEAF_BYTES..((at + bytes) as usize).div_ceil(LEAF_BYTES)])
        }))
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
        let known = (!range.is_empty() && range.len() < len / 2).then(|| self.get(id, len))??;
        let (first, end) = (range.start / LEAF_BYTES, range.end.div_ceil(LEAF_BYTES));
        let at = first * LEAF_BYTES;
        let bytes = read(at..(end * LEAF_BYTES).min(len))?;
        let is_good = known.get(first * OUT_LEN..end * OUT_LEN)? == leaves(&bytes, at).as_flattened();
        is_good.then(|| bytes.slice(range.start - at..range.end - at))
    }
}

fn file(id: ChunkId) -> String {
    format!("{LEAVES}/{id}")
}

/// The leaves over bytes that begin `at` a leaf of their chunk.
fn leaves(bytes: &[u8], at: usize) -> Vec<ChainingValue> {
    let leaf = |(bytes, at)| Hasher::new().set_input_offset(at).update(bytes).finalize_non_root();
    bytes.chunks(LEAF_BYTES).zip((at as u64..).step_by(LEAF_BYTES)).map(leaf).collect()
}

/// The hashes of the left and the right subtree over two or more leaves.
fn halves(leaves: &[ChainingValue]) -> (ChainingValue, ChainingValue) {
    let (left, right) = leaves.split_at(leaves.len().next_power_of_two() / 2);
    (subtree(left), subtree(right))
}

/// The hash over one or more leaves that are not all of their chunk.
fn subtree(leaves: &[ChainingValue]) -> ChainingValue {
    if let [leaf] = leaves {
        return *leaf;
    }
    let (left, right) = halves(leaves);
    merge_subtrees_non_root(&left, &right, Mode::Hash)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::LocalDisk;

    #[test]
    fn parts_of_chunks_of_any_length_are_verified() {
        let dir = tempfile::tempdir().unwrap();
        let disk: Arc<dyn Disk> = Arc::new(LocalDisk::open(dir.path()).unwrap());
        for len in [16, 17, 23, 32].into_iter().flat_map(|n| [0, 1, LEAF_BYTES - 1].map(|more| n * LEAF_BYTES + more)) {
            let mut bytes = vec![0; len];
            Hasher::new().finalize_xof().fill(&mut bytes);
            let (id, bytes, leaves) =
                (ChunkId::of(&bytes), Bytes::from(bytes), Leaves::open(disk.clone(), 1 << 20, |_| true));
            let read = |range| Some(bytes.slice(range));
            assert!(!leaves.verify(id, &vec![0; len]));
            assert_eq!(leaves.part(id, len, 0..1, read), None);
            assert!(leaves.verify(id, &bytes));
            for range in [0..1, LEAF_BYTES..2 * LEAF_BYTES, 70_000..300_000, len - 1..len] {
                assert_eq!(leaves.part(id, len, range.clone(), read), read(range.clone()), "{len}");
                let bounds = (range.start as u32, range.end as u32);
                assert_eq!(leaves.prove(id, len as u32, bounds), Some(SliceProof::of(&bytes, bounds)), "{len}");
                let damaged = |range: Range<usize>| Some(bytes[range].iter().map(|byte| !byte).collect());
                assert_eq!(leaves.part(id, len, range, damaged), None, "{len}");
            }
        }
    }
}
