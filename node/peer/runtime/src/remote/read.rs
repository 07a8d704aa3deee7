//! Reads a range of one block, from this peer's cache or from the block's owner.

use std::ops::Range;
use std::sync::Arc;

use bytes::Bytes;
use shoal_cluster::common::rpc;
use shoal_messages::FlowHeader;
use shoal_ports::{Flow, FlowWriter};
use shoal_types::{Error, PeerId, RemoteFile, RemoteStats, Result, wire};

use super::RemoteBlocks;

/// Shorter answers are copied, since they may share a connection's much larger buffer.
const COPIED_BYTES_MAX: usize = 256 << 10;

impl RemoteBlocks {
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
                writer.send(wire::named::encode(&Ok::<_, Error>((bytes.len() as u32, traffic)))?).await?;
                rpc::send_frames(&mut writer, bytes).await?;
                writer.finish().await
            }
            Err(error) => rpc::send_error(writer, error).await,
        }
    }

    pub(crate) async fn ask_for_remote(
        &self,
        owner: PeerId,
        file: &RemoteFile,
        range: Range<u64>,
    ) -> Result<(Bytes, RemoteStats)> {
        let work = async {
            let header = FlowHeader::RemoteGet { file: file.clone(), range: (range.start, range.end) };
            let Flow { writer, mut reader } = self.ports.transport.open(owner, header.encode()?).await?;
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
    pub(crate) async fn read_remote_here(
        self: &Arc<Self>,
        file: &RemoteFile,
        range: Range<u64>,
    ) -> Result<(Bytes, RemoteStats)> {
        let stores = self.remote_stores(&file.url)?;
        let (parts, gaps) = self.cache.look_up(file.block_id(range.start), range);
        let mut traffic = RemoteStats::default();
        for gap in gaps {
            traffic.requests += 1;
            traffic.read_bytes += gap.range.end - gap.range.start;
            let (blocks, read) = (self.clone(), stores.read(file, gap.range.clone()));
            // It outlives a cancelled reader, since others may wait for it.
            self.spawn("remote read", async move { blocks.cache.fill(gap, read.await.map(unshared)) });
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

pub(crate) fn concat(mut pieces: Vec<Bytes>) -> Bytes {
    if pieces.len() == 1 { pieces.swap_remove(0) } else { pieces.concat().into() }
}
