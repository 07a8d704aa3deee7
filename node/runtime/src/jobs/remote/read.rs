//! Reads ranges of remote files through the peers that own their blocks.

use std::ops::Range;
use std::sync::Arc;

use bytes::Bytes;
use futures::{StreamExt, TryStreamExt, stream};
use shoal_cluster::common::rpc;
use shoal_ports::{Flow, FlowWriter};
use shoal_types::{Error, FlowHeader, PeerId, RemoteFile, RemoteStats, Result, wire};

use super::RemoteFiles;
use crate::jobs::Jobs;

/// The blocks of one range that are read at the same time.
const BLOCKS_AT_ONCE: usize = 8;

/// Shorter answers are copied, since they may share a connection's much larger buffer.
const COPIED_BYTES_MAX: usize = 256 << 10;

impl RemoteFiles {
    /// Reads a range of a file. The flag says whether no other peer was asked.
    pub(crate) async fn read(&self, file: &RemoteFile, range: Range<u64>) -> Result<(Bytes, bool)> {
        let reads: Vec<_> = RemoteFile::cut_at_blocks(range).map(|part| self.read_in_block(file, part)).collect();
        let parts: Vec<(Bytes, bool)> = stream::iter(reads).buffered(BLOCKS_AT_ONCE).try_collect().await?;
        let is_local = parts.iter().all(|(_, is_local)| *is_local);
        Ok((concat(parts.into_iter().map(|(bytes, _)| bytes).collect()), is_local))
    }

    async fn read_in_block(&self, file: &RemoteFile, range: Range<u64>) -> Result<(Bytes, bool)> {
        let (jobs, block) = (&self.jobs, file.block_id(range.start));
        let may_reach = jobs.remote_stores(&file.url).is_ok();
        for owner in jobs.peers_to_ask_for(block, may_reach) {
            match jobs.ask_for_remote(owner, file, range.clone()).await {
                Ok((bytes, traffic)) => {
                    self.count(traffic);
                    return Ok((bytes, false));
                }
                // The file has changed, whoever asks.
                Err(error @ Error::BadData { .. }) => return Err(error),
                Err(error) => tracing::debug!(%error, owner = %owner.short(), "a peer did not read its remote block"),
            }
        }
        let (bytes, traffic) = jobs.read_remote_here(file, range).await?;
        self.count(traffic);
        Ok((bytes, true))
    }
}

impl Jobs {
    /// Sends another peer a range of a remote file.
    pub(crate) async fn serve_remote(
        self: &Arc<Self>,
        file: RemoteFile,
        (start, end): (u64, u64),
        mut writer: Box<dyn FlowWriter>,
    ) -> Result<()> {
        if start >= end || end > file.bytes || start / RemoteFile::BLOCK_BYTES != (end - 1) / RemoteFile::BLOCK_BYTES {
            let what = format!("{start}..{end} is not within one block of a remote file");
            return rpc::send_error(writer, Error::BadFrame { what }).await;
        }
        match self.read_remote_here(&file, start..end).await {
            Ok((bytes, traffic)) => {
                writer.send(wire::encode(&Ok::<_, Error>((bytes.len() as u32, traffic)))?).await?;
                rpc::send_frames(&mut writer, bytes).await?;
                writer.finish().await
            }
            Err(error) => rpc::send_error(writer, error).await,
        }
    }

    async fn ask_for_remote(
        &self,
        owner: PeerId,
        file: &RemoteFile,
        range: Range<u64>,
    ) -> Result<(Bytes, RemoteStats)> {
        let work = async {
            let header = FlowHeader::RemoteGet { file: file.clone(), range: (range.start, range.end) };
            let Flow { writer, mut reader } = self.ports.transport.open(owner, wire::encode(&header)?).await?;
            writer.finish().await?;
            let (length, traffic) = rpc::first_frame::<(u32, RemoteStats)>(&mut reader, owner).await?;
            if u64::from(length) != range.end - range.start {
                return Err(Error::BadFrame { what: format!("{length} bytes of a remote file for {range:?}") });
            }
            Ok((rpc::read_exactly(&mut reader, length).await?, traffic))
        };
        let limit = self.transfer_limit(owner, range.end - range.start);
        self.timeout("reading a remote file through its owner", limit, work).await
    }

    /// Reads a range within one block through this peer's cache. Returns the requests that it took.
    async fn read_remote_here(self: &Arc<Self>, file: &RemoteFile, range: Range<u64>) -> Result<(Bytes, RemoteStats)> {
        let stores = self.remote_stores(&file.url)?;
        let (parts, gaps) = self.remote_cache.look_up(file.block_id(range.start), range);
        let mut traffic = RemoteStats::default();
        for gap in gaps {
            traffic.requests += 1;
            traffic.read_bytes += gap.range.end - gap.range.start;
            let (jobs, read) = (self.clone(), stores.read(file, gap.range.clone()));
            // It outlives a cancelled reader, since others may wait for it.
            self.spawn("remote read", async move { jobs.remote_cache.fill(gap, read.await.map(unshared)) });
        }
        let mut pieces = Vec::with_capacity(parts.len());
        for part in parts {
            pieces.push(part.bytes().await?);
        }
        Ok((concat(pieces), traffic))
    }
}

fn unshared(bytes: Bytes) -> Bytes {
    if bytes.len() <= COPIED_BYTES_MAX { Bytes::copy_from_slice(&bytes) } else { bytes }
}

fn concat(mut pieces: Vec<Bytes>) -> Bytes {
    if pieces.len() == 1 { pieces.swap_remove(0) } else { pieces.concat().into() }
}
