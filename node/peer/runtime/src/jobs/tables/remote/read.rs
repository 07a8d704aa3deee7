//! Reads ranges of remote files through the peers that own their blocks.

use std::ops::Range;

use bytes::Bytes;
use futures::{StreamExt, TryStreamExt, stream};
use shoal_types::{Error, RemoteFile, Result};

use super::RemoteFiles;
use crate::remote::concat;

/// The blocks of one range that are read at the same time.
const BLOCKS_AT_ONCE: usize = 8;

impl RemoteFiles {
    /// Reads a range of a file. The flag says whether no other peer was asked.
    pub(crate) async fn read(&self, file: &RemoteFile, range: Range<u64>) -> Result<(Bytes, bool)> {
        let reads: Vec<_> = RemoteFile::cut_at_blocks(range).map(|part| self.read_in_block(file, part)).collect();
        let parts: Vec<(Bytes, bool)> = stream::iter(reads).buffered(BLOCKS_AT_ONCE).try_collect().await?;
        let is_local = parts.iter().all(|(_, is_local)| *is_local);
        Ok((concat(parts.into_iter().map(|(bytes, _)| bytes).collect()), is_local))
    }

    async fn read_in_block(&self, file: &RemoteFile, range: Range<u64>) -> Result<(Bytes, bool)> {
        let blocks = &self.job_files.remote_blocks;
        let block = file.block_id(range.start);
        let may_reach = blocks.remote_stores(&file.url).is_ok();
        let mut failure = None;
        for owner in blocks.peers_to_ask_for(block, may_reach) {
            match blocks.ask_for_remote(owner, file, range.clone()).await {
                Ok((bytes, traffic)) => {
                    self.count(traffic);
                    return Ok((bytes, false));
                }
                // The remote file has changed, so reading it through another peer would fail too.
                Err(error @ Error::BadData { .. }) => return Err(error),
                Err(error) => {
                    tracing::debug!(%error, owner = %owner.short(), "a peer did not read its remote block");
                    failure = Some(error);
                }
            }
        }
        if let Some(error) = failure.filter(|_| blocks.ports.compute.remote().is_none()) {
            return Err(error);
        }
        let (bytes, traffic) = blocks.read_remote_here(file, range).await?;
        self.count(traffic);
        Ok((bytes, true))
    }
}
