//! Finds out whether a disk that has refused a chunk takes chunks again.

use std::sync::atomic::Ordering;

use shoal_types::{ChunkId, Result};

use super::{Chunks, TMP, path};

impl Chunks {
    /// After a write has failed, repeats its steps with a small file. Costs nothing otherwise.
    pub(crate) fn probe(&self) -> Result<()> {
        let Some(refused) = *self.refused.lock() else { return Ok(()) };
        let tmp = format!("{TMP}/{}", self.next_tmp.fetch_add(1, Ordering::Relaxed));
        let probed = self.write_probe(&tmp, refused);
        match probed {
            Ok(()) => *self.refused.lock() = None,
            // What stays is removed at the next open.
            Err(_) => _ = self.disk.remove(&tmp),
        }
        probed
    }

    fn write_probe(&self, tmp: &str, beside: ChunkId) -> Result<()> {
        let dir = path::dir(beside);
        let file = format!("{dir}/probe");
        self.write_tmp(tmp, b"probe")?;
        let _shard = self.shard(beside);
        self.disk.make_dir(&dir).map_err(|error| self.health.error("cannot make a directory", &error))?;
        self.rename(tmp, &file)?;
        self.disk.remove(&file).map_err(|error| self.health.error("cannot remove a file", &error))
    }
}
