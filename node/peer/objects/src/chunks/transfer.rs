//! Sends chunks to other peers.

use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use futures::future::try_join;
use shoal_cluster::common::rpc::{self, first_frame};
use shoal_messages::{FlowHeader, Request, Response};
use shoal_ports::Flow;
use shoal_types::{ChunkId, Error, HashedChunk, PeerId, ReplicationFactor, Result, wire};

use crate::chunks::{Chunks, TRIES};

/// The smallest chunk for which an owner is asked first whether it has it. For a
/// shorter one, the question costs as much as the chunk.
const ASKED_BYTES_MIN: usize = 64 << 10;

/// Why a chunk is sent.
#[derive(Debug, Clone, Copy)]
pub(crate) enum TransferCause {
    /// A client waits for it.
    Put,
    /// A copy is missing.
    Repair,
}

impl Chunks {
    /// Sends a chunk to an owner; returns whether it had it before.
    pub(super) async fn replicate_to(
        self: &Arc<Self>,
        owner: PeerId,
        hashed: HashedChunk,
        copies: ReplicationFactor,
    ) -> Result<bool> {
        if owner == self.me {
            // The disk here may hang as any other.
            let kept = self.write_here(hashed, copies);
            return self.timeout("keeping a chunk", self.config.timing.chunk, kept).await;
        }
        if self.is_reusable_at(owner, &hashed, copies).await {
            return Ok(true);
        }
        let chunk = hashed.id();
        self.send(owner, chunk, hashed.into_bytes(), copies, TransferCause::Put).await.map(|()| false)
    }

    async fn write_here(self: &Arc<Self>, hashed: HashedChunk, copies: ReplicationFactor) -> Result<bool> {
        if self.is_reusable_at(self.me, &hashed, copies).await {
            return Ok(true);
        }
        // Held until it is written, even if the caller has gone.
        let turn = self.local_write_permits.clone().acquire_owned().await;
        let turn = turn.map_err(|_| self.not_ready("it is stopping"))?;
        self.keep_hashed(hashed, copies, turn).await.map(|()| false)
    }

    /// Whether an owner has a copy that a put can count on. One that does not answer is
    /// sent the chunk.
    async fn is_reusable_at(&self, owner: PeerId, hashed: &HashedChunk, copies: ReplicationFactor) -> bool {
        if hashed.bytes().len() < ASKED_BYTES_MIN {
            return false;
        }
        let asked = self.call(owner, Request::ReuseChunk { chunk: hashed.id(), copies }).await;
        matches!(asked, Ok(Response::Has(has)) if has == [true])
    }

    /// Whether a put can count on the copy of a chunk here.
    pub async fn reuse(self: &Arc<Self>, chunk: ChunkId, copies: ReplicationFactor) -> Result<bool> {
        // It reads a whole chunk, as a write would.
        let _permit = self.inbound_write_permits.acquire().await.map_err(|_| self.not_ready("it is stopping"))?;
        self.reuse_local(chunk, copies).await
    }

    /// Sends a chunk to another peer. It is synced there on `Ok`.
    pub(crate) async fn send(
        &self,
        to: PeerId,
        chunk: ChunkId,
        bytes: Bytes,
        copies: ReplicationFactor,
        cause: TransferCause,
    ) -> Result<()> {
        let (progress, limit) = (self.send_progress.of(to), self.transfer_limit(to, bytes.len() as u64));
        let (mut refusals, mut breaks, began) = (0, 0, self.ports.clock.now());
        // A full relay has room again when other transfers end. Repair comes back by itself.
        let waits_for_room = || matches!(cause, TransferCause::Put) && self.ports.clock.now() < began + limit;
        // A flow may not open in time while other chunks fill the line.
        let is_line_full = || waits_for_room() && progress.last() > began;
        loop {
            match self.send_until_stalled(&progress, limit, self.send_once(to, chunk, &bytes, copies, cause)).await {
                Err(Error::Busy { retry_after_ms, .. }) if refusals + 1 < TRIES || waits_for_room() => {
                    refusals += 1;
                    self.ports.clock.sleep(Duration::from_millis(retry_after_ms.clamp(10, 2_000))).await;
                }
                // Behind a slow line or a hanging disk, others wait too.
                Err(Error::Unreachable { .. }) if (breaks + 1 < TRIES || is_line_full()) && self.is_live(to) => {
                    breaks += 1;
                    self.ports.clock.sleep(self.config.timing.tick).await;
                }
                result => return result,
            }
        }
    }

    async fn send_once(
        &self,
        to: PeerId,
        chunk: ChunkId,
        bytes: &Bytes,
        copies: ReplicationFactor,
        cause: TransferCause,
    ) -> Result<()> {
        let length = u32::try_from(bytes.len()).map_err(|_| Error::bug("a chunk of more than 4 GiB"))?;
        let header = match cause {
            TransferCause::Put => FlowHeader::ChunkPut { chunk, bytes: length, copies },
            TransferCause::Repair => FlowHeader::ChunkRepair { chunk, bytes: length, copies },
        };
        let Flow { mut writer, mut reader } = self.ports.transport.open(to, header.encode()?).await?;
        if matches!(cause, TransferCause::Repair) {
            // The receiver grants a slot before any bytes are sent.
            first_frame::<()>(&mut reader, to).await?;
        }
        let progress = self.send_progress.of(to);
        let send = async {
            let mut rest = bytes.clone();
            while rest.len() > wire::FRAME_BYTES_MAX {
                writer.send(rest.split_to(wire::FRAME_BYTES_MAX)).await?;
                progress.note(self.ports.clock.now());
            }
            rpc::send_frames(&mut writer, rest).await?;
            writer.finish().await
        };
        // A refusal may come before all bytes are sent.
        try_join(first_frame::<()>(&mut reader, to), send).await?;
        progress.note(self.ports.clock.now());
        Ok(())
    }
}
