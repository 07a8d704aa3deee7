//! Blocks: the fixed ranges of a remote file that are hashed to peers, as chunks are.

use std::ops::Range;

use crate::{ChunkId, RemoteFile};

/// The second half of a block's id. Finding a chunk whose hash ends like this takes 2^128 tries.
const BLOCK_TAG: &[u8; 16] = b"\0a remote block\0";

impl RemoteFile {
    /// The length of every block but a file's last.
    pub const BLOCK_BYTES: u64 = 16 << 20;

    /// The id of the block that holds the byte at `offset`. It names no stored chunk.
    pub fn block_id(&self, offset: u64) -> ChunkId {
        let mut hasher = blake3::Hasher::new();
        for number in [self.bytes, offset / Self::BLOCK_BYTES, self.url.len() as u64] {
            hasher.update(&number.to_le_bytes());
        }
        let mut id = *hasher.update(self.url.as_bytes()).update(self.version.as_bytes()).finalize().as_bytes();
        id[16..].copy_from_slice(BLOCK_TAG);
        ChunkId::from_bytes(id)
    }

    /// Cuts a range at the borders of blocks.
    pub fn cut_at_blocks(range: Range<u64>) -> impl Iterator<Item = Range<u64>> {
        let blocks = range.start / Self::BLOCK_BYTES..range.end.div_ceil(Self::BLOCK_BYTES);
        let starts = blocks.map(|block| block * Self::BLOCK_BYTES);
        let parts = starts.map(move |at| range.start.max(at)..range.end.min(at.saturating_add(Self::BLOCK_BYTES)));
        parts.filter(|part| !part.is_empty())
    }
}

impl ChunkId {
    /// Whether this is a [`RemoteFile::block_id`]: it places a task, and no peer stores it.
    pub fn is_remote_block(&self) -> bool {
        self.as_bytes().ends_with(BLOCK_TAG)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const BLOCK: u64 = RemoteFile::BLOCK_BYTES;

    #[test]
    fn a_block_is_named_by_its_file_version_and_place() {
        let file = RemoteFile::unversioned("s3://b/a", 3 * BLOCK);
        let other = RemoteFile { version: "2".into(), ..file.clone() };
        assert_eq!(file.block_id(0), file.block_id(BLOCK - 1));
        assert_ne!(file.block_id(0), file.block_id(BLOCK));
        assert_ne!(file.block_id(0), other.block_id(0));
        assert!(file.block_id(0).is_remote_block() && !ChunkId::of(b"a").is_remote_block());
    }

    #[test]
    fn a_range_is_cut_where_blocks_end() {
        let parts: Vec<_> = RemoteFile::cut_at_blocks(5..2 * BLOCK + 1).collect();
        assert_eq!(parts, [5..BLOCK, BLOCK..2 * BLOCK, 2 * BLOCK..2 * BLOCK + 1]);
        assert_eq!(RemoteFile::cut_at_blocks(7..7).count(), 0);
    }
}
