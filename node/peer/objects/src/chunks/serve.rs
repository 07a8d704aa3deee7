//! Answers other peers about the chunks here.

use std::sync::Arc;

use futures::future::Either;
use shoal_budget::{Account, Charge, Client, Purpose};
use shoal_cluster::common::client_load::ClientRequest;
use shoal_cluster::common::disks::DiskCall;
use shoal_cluster::common::fault_injection::InjectedBug;
use shoal_cluster::common::rpc::{HAS_MAX, send_error, send_frames, send_with_length};
use shoal_ports::FlowWriter;
use shoal_types::{ChunkId, Error, ReplicationFactor, Result, wire};

use crate::chunks::Chunks;
use crate::chunks::pieces::PIECE_BYTES;

impl Chunks {
    /// Whether each chunk is here for others to count on. Where the number of
    /// copies is given, a smaller one that is known here is raised to it.
    pub async fn has(self: &Arc<Self>, chunks: Vec<(ChunkId, Option<ReplicationFactor>)>) -> Result<Vec<bool>> {
        if chunks.len() > HAS_MAX {
            return Err(Error::BadFrame { what: format!("{} chunks asked about at once", chunks.len()) });
        }
        self.write_deferred(&Vec::from_iter(chunks.iter().map(|(chunk, _)| *chunk))).await?;
        let settled = self.layout().filter(|layout| !layout.is_joint());
        let trusted = settled.filter(|_| self.has_injected(InjectedBug::RepairTrusts));
        let (asked, store) = (self.clone(), self.ports.store.clone());
        let has = move |(chunk, copies): (ChunkId, Option<ReplicationFactor>)| match &trusted {
            Some(layout) if layout.is_owner(asked.me, chunk) => Ok(true),
            Some(_) | None => {
                let is_here = asked.guard.is_kept(chunk) && store.chunk_len(chunk)?.is_some();
                if let (true, Some(copies)) =
                    (is_here, copies.filter(|_| !asked.has_injected(InjectedBug::KeepsOldNumber)))
                    && let Err(error) = store.chunk_raise_replication(chunk, copies)
                {
                    // It is here all the same, on a disk that takes nothing any more.
                    tracing::info!(%error, chunk = %chunk.short(), "could not store the number of copies");
                }
                Ok(is_here)
            }
        };
        self.on_disk(DiskCall::ChunkRead, move || chunks.into_iter().map(has).collect()).await
    }

    /// Keeps chunks for an upload that is about to list them. Returns which are here.
    pub async fn claim(self: &Arc<Self>, chunks: Vec<ChunkId>, copies: ReplicationFactor) -> Result<Vec<bool>> {
        if chunks.len() > HAS_MAX {
            return Err(Error::BadFrame { what: format!("{} chunks claimed at once", chunks.len()) });
        }
        self.write_deferred(&chunks).await?;
        let (claimed, store) = (self.clone(), self.ports.store.clone());
        let claim = move |chunk| Ok(claimed.guard.claim(chunk) && store.chunk_raise_replication(chunk, copies)?);
        self.on_disk(DiskCall::ChunkRead, move || chunks.into_iter().map(claim).collect()).await
    }

    /// Sends a chunk, or a range of it, from the disk here.
    pub async fn serve(
        self: &Arc<Self>,
        chunk: ChunkId,
        range: Option<(u32, u32)>,
        mut writer: Box<dyn FlowWriter>,
    ) -> Result<()> {
        let _request = ClientRequest::begin(&self.node);
        self.write_deferred(&[chunk]).await?;
        let store = self.ports.store.clone();
        let memory = self.flow_memory();
        let read = move || {
            let length = store.chunk_len(chunk)?.unwrap_or(0);
            let (start, end) = range.map_or((0, length), |(start, end)| (start.min(end).min(length), end.min(length)));
            Ok(match charge_flow(&memory, end - start) {
                Some(charge) => Either::Left(store.chunk_get(chunk, range)?.map(|bytes| charge.attach(bytes))),
                None => Either::Right(start..end),
            })
        };
        match self.on_disk(DiskCall::ChunkRead, read).await {
            Ok(Either::Left(Some(bytes))) => send_with_length(writer, bytes).await,
            Ok(Either::Left(None)) => send_error(writer, Error::ChunkLost { chunk }).await,
            Ok(Either::Right(range)) => {
                writer.send(wire::named::encode(&Ok::<u32, Error>(range.end - range.start))?).await?;
                self.send_pieces(chunk, range, writer).await
            }
            Err(error) => send_error(writer, error).await,
        }
    }

    /// Sends a range of a chunk with the hashes that prove it. The store keeps
    /// what it has verified for the next range of the same chunk.
    pub async fn serve_slice(
        self: &Arc<Self>,
        chunk: ChunkId,
        range: (u32, u32),
        mut writer: Box<dyn FlowWriter>,
    ) -> Result<()> {
        let _request = ClientRequest::begin(&self.node);
        self.write_deferred(&[chunk]).await?;
        let store = self.ports.store.clone();
        let prove = move || store.chunk_slice(chunk, range)?.ok_or(Error::ChunkLost { chunk });
        match self.on_disk(DiskCall::ChunkRead, prove).await {
            Ok((proof, slice)) => {
                let range = proof.start..proof.end;
                let slice =
                    charge_flow(&self.flow_memory(), range.end - range.start).map(move |charge| charge.attach(slice));
                writer.send(wire::named::encode(&Ok::<_, Error>(proof))?).await?;
                let Some(slice) = slice else { return self.send_pieces(chunk, range, writer).await };
                send_frames(&mut writer, slice).await?;
                writer.finish().await
            }
            Err(error) => send_error(writer, error).await,
        }
    }

    fn flow_memory(&self) -> Account {
        self.client_budget.account(Client::OtherPeers, Purpose::ReadAhead)
    }
}

/// Charges bytes that stay in memory for as long as another peer takes to read them. One piece is free.
fn charge_flow(memory: &Account, bytes: u32) -> Option<Charge> {
    memory.try_charge(bytes.saturating_sub(PIECE_BYTES) as usize)
}
