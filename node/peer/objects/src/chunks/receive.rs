//! Receives the chunks that other peers send.

use std::pin::pin;
use std::sync::Arc;

use bytes::Bytes;
use futures::future::{Either, select};
use shoal_cluster::common::client_load::ClientRequest;
use shoal_cluster::common::disks::DiskCall;
use shoal_cluster::common::rpc::read_exactly;
use shoal_ports::{Flow, FlowReader};
use shoal_types::{ChunkId, Error, PeerId, ReplicationFactor, Result, wire};
use tokio::sync::{Mutex, OwnedSemaphorePermit, Semaphore};

use crate::chunks::per_peer::PerPeer;
use crate::chunks::{CHUNK_BYTES_MAX, Chunks};

/// Keeps slow senders from taking all slots. A chunk needs a lane until its bytes have arrived.
pub(super) struct InboundLanes {
    /// One for each sender.
    own: PerPeer<Mutex<()>>,
    /// Half as many as there are slots.
    shared: Semaphore,
    /// Each chunk holds a clone while its slot waits for the line, and not for the disk.
    arriving: Arc<()>,
}

impl InboundLanes {
    pub(super) fn new(slots: usize) -> Self {
        Self { own: PerPeer::default(), shared: Semaphore::new(slots / 2), arriving: Arc::default() }
    }
}

impl Chunks {
    /// Receives a chunk that is put. Waits for room among other such chunks.
    pub async fn receive(
        self: &Arc<Self>,
        from: PeerId,
        chunk: ChunkId,
        length: u32,
        copies: ReplicationFactor,
        mut flow: Flow,
    ) -> Result<()> {
        let _request = ClientRequest::begin(&self.node);
        let kept = async {
            let (bytes, slot) = self.read_in_turn(from, &mut flow.reader, length).await?;
            self.keep_in_time(chunk, bytes, copies, Some(slot)).await
        }
        .await;
        self.acknowledge(flow, kept).await
    }

    /// Receives a chunk at once: the caller bounds how many come.
    pub(crate) async fn receive_unbounded(
        self: &Arc<Self>,
        from: PeerId,
        chunk: ChunkId,
        length: u32,
        copies: ReplicationFactor,
        mut flow: Flow,
    ) -> Result<()> {
        flow.reader = self.read_until_stalled(flow.reader, self.transfer_limit(from, length.into()));
        let kept =
            async { self.keep_in_time(chunk, read_chunk(&mut flow.reader, length).await?, copies, None).await }.await;
        self.acknowledge(flow, kept).await
    }

    /// An error if the disk here has no room for a new chunk of so many bytes.
    pub(crate) async fn require_room(&self, chunk: ChunkId, length: u32) -> Result<()> {
        let store = self.ports.store.clone();
        let look = move || match store.chunk_len(chunk)? {
            Some(_) => Ok(()),
            None => store.chunk_room(u64::from(length)),
        };
        self.require_no_hang(DiskCall::ChunkWrite)?;
        self.on_disk(DiskCall::Status, look).await
    }

    /// Reads a chunk once it has a lane and a slot. It waits behind slow lines, but not behind a hanging disk.
    async fn read_in_turn(
        &self,
        from: PeerId,
        reader: &mut Box<dyn FlowReader>,
        length: u32,
    ) -> Result<(Bytes, OwnedSemaphorePermit)> {
        let lanes = &self.inbound_lanes;
        let mut turn = pin!(async {
            let lane = match select(pin!(lanes.own.of(from).lock_owned()), pin!(lanes.shared.acquire())).await {
                Either::Left((own, _)) => Either::Left(own),
                Either::Right((shared, _)) => Either::Right(shared),
            };
            let slot = self.inbound_write_permits.clone().acquire_owned().await;
            Ok((lane, slot.map_err(|_| self.not_ready("it is stopping"))?))
        });
        let (_lane, slot) = loop {
            match self.timeout("waiting for the disk", self.config.timing.chunk, &mut turn).await {
                Err(Error::Timeout { .. }) if Arc::strong_count(&lanes.arriving) > 1 => {}
                turn => break turn?,
            }
        };
        let _arriving = lanes.arriving.clone();
        Ok((read_chunk(reader, length).await?, slot))
    }

    /// The receiver times its disk, since the sender cannot tell that from a slow line.
    async fn keep_in_time(
        self: &Arc<Self>,
        chunk: ChunkId,
        bytes: Bytes,
        copies: ReplicationFactor,
        slot: Option<OwnedSemaphorePermit>,
    ) -> Result<()> {
        self.timeout("keeping a chunk", self.config.timing.chunk, self.keep(chunk, bytes, copies, slot)).await
    }

    async fn acknowledge(&self, flow: Flow, answer: Result<()>) -> Result<()> {
        let (Flow { mut writer, reader }, frame) = (flow, wire::named::encode(&answer)?);
        if answer.is_ok() {
            self.drain(reader).await;
            writer.send(frame).await?;
        } else {
            // The rest of the chunk may take long, and the sender can spare it.
            writer.send(frame).await?;
            self.drain(reader).await;
        }
        writer.finish().await
    }
}

async fn read_chunk(reader: &mut Box<dyn FlowReader>, length: u32) -> Result<Bytes> {
    if length > CHUNK_BYTES_MAX {
        return Err(Error::BadFrame { what: format!("a chunk of {length} bytes") });
    }
    read_exactly(reader, length).await
}
