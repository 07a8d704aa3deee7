//! Receives copies that were missing here.

use std::sync::Arc;

use shoal_cluster::common::rpc;
use shoal_ports::Flow;
use shoal_types::{ChunkId, Error, PeerId, ReplicationFactor, Result, wire};

use crate::repair::Repair;
use crate::repair::throttle::RecoveryPermit;

impl Repair {
    /// Receives a chunk from the peer that repairs it, as soon as client requests
    /// leave room for that.
    pub async fn receive(
        self: &Arc<Self>,
        from: PeerId,
        chunk: ChunkId,
        length: u32,
        copies: ReplicationFactor,
        mut flow: Flow,
    ) -> Result<()> {
        let begun = async {
            // A chunk for which the disk has no room takes nobody's turn.
            self.chunks.require_room(chunk, length).await?;
            RecoveryPermit::take(self).await
        };
        match begun.await {
            Ok(moving) => {
                flow.writer.send(wire::named::encode(&Ok::<(), Error>(()))?).await?;
                let received = self.chunks.receive_unbounded(from, chunk, length, copies, flow).await;
                moving.rest(length.into()).await;
                received
            }
            Err(error) => {
                let told = rpc::send_error(flow.writer, error).await;
                self.drain(flow.reader).await;
                told
            }
        }
    }
}
