//! This peer as a relay. It forwards over the links that it has, and never dials for others.

use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use futures::future::{FutureExt, join, select};
use shoal_messages::{FlowClass, FlowHeader};
use shoal_ports::{Flow, FlowReader, FlowWriter, Reply};
use shoal_relay::Envelope;
use shoal_types::{Error, PeerId, Result, wire};
use tokio::sync::{OwnedSemaphorePermit, Semaphore};

use super::Relays;
use crate::common::config::Bounds;
use crate::common::gauge::Gauge;
use crate::common::rpc::send_error;

/// Forwarded flows of each of the two kinds. A transport takes twice as many.
const FLOWS_MAX: usize = 1_024;

/// The smallest peer forwards so many flows of data.
const DATA_FLOWS_MIN: usize = 128;

/// When to come back to a relay without room.
const RETRY_AFTER_MS: u64 = 100;

/// Room for forwarded flows. Those of tasks and other long requests have their own, since they wait for those of data.
pub(super) struct Forwarding {
    task_flows: Arc<Semaphore>,
    /// Each holds a frame and a window while its reader lags.
    data_flows: Arc<Semaphore>,
    data_flows_max: usize,
}

impl Forwarding {
    /// The cache for other peers' chunks follows the peer's memory. Frames in transit get four times as much.
    pub(super) fn new(bounds: &Bounds) -> Self {
        let frames = bounds.chunk_cache_bytes / wire::FRAME_BYTES_MAX as u64 * 4;
        let data_flows_max = usize::try_from(frames).unwrap_or(FLOWS_MAX).clamp(DATA_FLOWS_MIN, FLOWS_MAX);
        let room = |flows| Arc::new(Semaphore::new(flows));
        Self { task_flows: room(FLOWS_MAX), data_flows: room(data_flows_max), data_flows_max }
    }

    fn admit(&self, to: PeerId, header: &[u8]) -> Result<OwnedSemaphorePermit> {
        let room = match FlowHeader::decode(header).map(|header| header.class()) {
            Ok(FlowClass::LongRequest) => &self.task_flows,
            // The two ends may run a later release than their relay.
            Ok(FlowClass::Data) | Err(_) => &self.data_flows,
        };
        room.clone().try_acquire_owned().map_err(|_| Error::Busy { peer: to, retry_after_ms: RETRY_AFTER_MS })
    }
}

impl Relays {
    /// The flows that this peer forwards.
    pub fn gauges(&self) -> Vec<Gauge> {
        let Forwarding { task_flows, data_flows, data_flows_max } = &self.forwarding;
        vec![
            Gauge::new("relayed tasks", FLOWS_MAX - task_flows.available_permits(), FLOWS_MAX),
            Gauge::new("relayed flows", data_flows_max - data_flows.available_permits(), *data_flows_max),
        ]
    }

    pub(super) fn note_user(&self, from: PeerId, to: PeerId, is_used: bool) {
        if !is_used {
            self.users.lock().remove(from, to);
        } else if self.can_forward_or_tell(from, to) && self.routes.lock().can_forward(from) {
            self.users.lock().add(from, to, self.clock.now());
        }
    }

    pub(super) fn forward_gossip(&self, from: PeerId, to: PeerId, frame: &[u8]) {
        if self.can_forward_or_tell(from, to) {
            self.gossip_in(to, &Envelope::Deliver { from }, frame);
        }
    }

    pub(super) fn forward_call(&self, from: PeerId, to: PeerId, request: &[u8], limit_ms: u32, reply: Reply) {
        let limit = Duration::from_millis(limit_ms.into());
        let call = self.readdress(from, to, request).map(|request| self.direct.call(to, request, limit));
        let forward = async move {
            if let Ok(answer) = async { call?.await }.await.or_else(|error| Envelope::Failed(error).wrap(&[])) {
                reply.send(answer);
            }
        };
        self.spawner.spawn("relayed call", forward.boxed());
    }

    /// The first frame to the opener says whether the other end has taken the flow.
    pub(super) fn forward_flow(&self, from: PeerId, to: PeerId, header: &[u8], mut near: Flow) {
        let admitted = self.forwarding.admit(to, header);
        let admitted = admitted.and_then(|room| Ok((room, self.direct.open(to, self.readdress(from, to, header)?))));
        let (clock, limit) = (self.clock.clone(), self.call_limit);
        let forward = async move {
            let opened = async {
                let (room, open) = admitted?;
                Ok((room, open.await?))
            };
            match opened.await {
                Ok((_room, far)) => {
                    near.writer.send(wire::named::encode(&Ok::<(), Error>(()))?).await?;
                    let (there, back) = join(pump(near.reader, far.writer), pump(far.reader, near.writer)).await;
                    there.and(back)
                }
                Err(error) => {
                    send_error(near.writer, error).await?;
                    // The opener ends the flow. A reset from here could overtake the error, and look like a lost peer.
                    select(near.reader.next(), clock.sleep(limit)).await;
                    Ok(())
                }
            }
        };
        // The two ends see a failure as a reset.
        self.spawner.spawn("relayed flow", forward.map(drop).boxed());
    }

    fn readdress(&self, from: PeerId, to: PeerId, content: &[u8]) -> Result<Bytes> {
        match self.routes.lock().can_forward(to) {
            true => Envelope::Deliver { from }.wrap(content),
            false => Err(Error::Unreachable { peer: to, why: "its relay has no link to it".into() }),
        }
    }

    fn can_forward_or_tell(&self, from: PeerId, to: PeerId) -> bool {
        let can_forward = self.routes.lock().can_forward(to);
        if !can_forward {
            self.gossip_in(from, &Envelope::Lost { peer: to }, &[]);
        }
        can_forward
    }
}

/// Passes one direction on, a frame at a time, so that a slow reader holds up the sender. An error resets both halves.
async fn pump(mut reader: Box<dyn FlowReader>, mut writer: Box<dyn FlowWriter>) -> Result<()> {
    while let Some(frame) = reader.next().await? {
        writer.send(frame).await?;
    }
    writer.finish().await
}

#[cfg(test)]
mod tests {
    use shoal_messages::FlowHeader;
    use shoal_types::ChunkId;

    use super::*;

    #[test]
    fn calls_of_named_actors_leave_room_for_the_chunks_that_they_wait_for() {
        let forwarding = Forwarding::new(&Bounds::default());
        let to = PeerId::from_bytes([1; 32]);
        let call = FlowHeader::NamedActor.encode().unwrap();
        let admitted: Vec<_> = std::iter::from_fn(|| forwarding.admit(to, &call).ok()).collect();
        assert_eq!(admitted.len(), FLOWS_MAX);
        let read = FlowHeader::ChunkGet { chunk: ChunkId::of(b"state"), range: None }.encode().unwrap();
        assert!(forwarding.admit(to, &read).is_ok());
        assert!(forwarding.admit(to, b"a later kind").is_ok());
    }
}
