//! Saves the lengths of the chunks, so that a start need not open each of them.
//!
//! The directories still say which chunks are here. A chunk's hash determines its length, so an outdated file only
//! lacks some chunks or has too many. The file is its own BLAKE3 hash, followed by each id and length in order.

use std::io;

use shoal_ports::Disk;
use shoal_types::ChunkId;

use super::TMP;

const FILE: &str = "chunk-lengths";

const HASH_BYTES: usize = 32;
const RECORD_BYTES: usize = HASH_BYTES + size_of::<u32>();

/// The records of the saved file.
#[derive(Default)]
pub(super) struct SavedLengths(Vec<u8>);

impl SavedLengths {
    /// Reads the file. One that is missing or damaged has no lengths.
    pub(super) fn read(disk: &dyn Disk) -> Self {
        let content = disk.open(FILE, false).and_then(|file| file.read_to_vec(0, file.len()? as usize));
        let is_whole = |content: &Vec<u8>| {
            content.split_first_chunk().is_some_and(|(hash, records)| ChunkId::of(records).as_bytes() == hash)
        };
        Self(content.ok().filter(is_whole).unwrap_or_default())
    }

    /// Encodes lengths, which must be in the order of their ids.
    pub(super) fn of(lengths: impl Iterator<Item = (ChunkId, u32)>) -> Self {
        let mut content = vec![0; HASH_BYTES];
        for (id, bytes) in lengths {
            content.extend_from_slice(id.as_bytes());
            content.extend_from_slice(&bytes.to_le_bytes());
        }
        let hash = ChunkId::of(&content[HASH_BYTES..]);
        content[..HASH_BYTES].copy_from_slice(hash.as_bytes());
        Self(content)
    }

    pub(super) fn get(&self, id: ChunkId) -> Option<u32> {
        let (records, _) = self.0.get(HASH_BYTES..)?.as_chunks::<RECORD_BYTES>();
        let at = records.binary_search_by(|record| record[..HASH_BYTES].cmp(id.as_bytes())).ok()?;
        records[at].last_chunk().copied().map(u32::from_le_bytes)
    }

    /// Replaces the file. It needs no sync, because the hash shows whether it is whole.
    pub(super) fn write(&self, disk: &dyn Disk) -> io::Result<()> {
        let unnamed = format!("{TMP}/{FILE}");
        let written = disk.open(&unnamed, true).and_then(|file| file.write_at(0, &self.0));
        written.and_then(|()| disk.rename(&unnamed, FILE)).inspect_err(|_| drop(disk.remove(&unnamed)))
    }

    /// Removes the file for good. It may have the length of a damaged copy, which a good one is about to replace.
    pub(super) fn remove(disk: &dyn Disk) {
        if disk.remove(FILE).is_ok()
            && let Err(error) = disk.sync_dir("")
        {
            tracing::warn!(%error, "the removal of the saved chunk lengths could not be synced");
        }
    }
}
