//! Replicated chunks without a name, for the broadcast values, cached datasets and executables of Rust programs.

use std::sync::{Arc, Weak};

use bytes::Bytes;
use futures::FutureExt;
use shoal_cluster::common::client_load::ClientRequest;
use shoal_objects::chunks::temporary;
use shoal_objects::gc::holds::Hold;
use shoal_ports::BoxFuture;
use shoal_types::{ChunkId, ChunkRef, Error, JobId, Result, Shipment};

use super::Peer;
use crate::jobs::submission::shipping::PackedShipment;
use crate::jobs::worker::shipments::ShipmentHost;
use crate::services::Services;

/// Stores chunks that are deleted soon after no peer holds them. It does not keep its peer alive.
#[derive(Clone)]
pub struct TemporaryStore(Weak<Services>);

/// Keeps chunks on all peers until it is dropped.
pub struct HeldChunks {
    pub chunks: Vec<ChunkRef>,
    _hold: Hold,
}

impl Peer {
    /// Opens the temporary store for the hosting process. It checks no rights.
    pub fn temporary_store(&self) -> TemporaryStore {
        // The search looks at every chunk, and most peers of `shoal up` never get a temporary one.
        if !self.services.capabilities.has_engine() || self.services.gc.has_used_temporary_chunks() {
            self.services.gc.expect_temporary_chunks();
        }
        TemporaryStore(Arc::downgrade(&self.services))
    }

    /// Has the jobs of this program's tasks carry its code. It is for the hosting process, and checks no rights.
    pub fn ship_code(&self, packed: PackedShipment) {
        self.services.jobs.ship_code(packed);
    }

    /// Stores that code for actors. Returns `None` without a member of `shoal up`, since actors outlast guests.
    pub fn own_shipment(&self) -> BoxFuture<'static, Result<Option<Arc<Shipment>>>> {
        let jobs = self.services.jobs.clone();
        async move { if jobs.has_seen_stock_member() { jobs.store_own_shipment().await } else { Ok(None) } }.boxed()
    }

    /// Lets this peer run the code that others ship. It is for the hosting process, and checks no rights.
    pub fn host_shipments(&self, host: Arc<dyn ShipmentHost>) {
        self.services.jobs.runner.host_shipments(host);
    }

    /// Keeps chunks until a detached job has ended, whichever peers stop meanwhile.
    pub fn pin_job_inputs(&self, job: JobId, chunks: Vec<ChunkRef>) -> BoxFuture<'_, Result<()>> {
        async move {
            self.check_admin("keep the inputs of a job")?;
            self.services.chunks.write_deferred(&Vec::from_iter(chunks.iter().map(|chunk| chunk.id))).await?;
            self.services.jobs.records.pin_chunks(job, "inputs", &chunks).await
        }
        .boxed()
    }
}

impl TemporaryStore {
    /// Writes one temporary chunk with at most 32 MiB of content.
    pub async fn put(&self, content: Bytes) -> Result<HeldChunks> {
        let services = self.services()?;
        let _request = ClientRequest::begin(&services.node);
        let (chunk, _hold) = services.gc.put_temporary(content).await?;
        Ok(HeldChunks { chunks: vec![chunk], _hold })
    }

    /// Like [`TemporaryStore::put`], for a handle of this process. A peer that is alone does not wait for its disk.
    pub async fn put_deferred(&self, content: Bytes) -> Result<HeldChunks> {
        let services = self.services()?;
        let _request = ClientRequest::begin(&services.node);
        let (chunk, _hold) = services.gc.put_temporary_deferred(content).await?;
        Ok(HeldChunks { chunks: vec![chunk], _hold })
    }

    /// Holds existing chunks, which need not be temporary.
    pub fn hold(&self, chunks: Vec<ChunkRef>) -> Result<HeldChunks> {
        let _hold = self.services()?.gc.holds.hold(chunks.iter().map(|chunk| chunk.id).collect());
        Ok(HeldChunks { chunks, _hold })
    }

    /// Fails with [`Error::ChunkLost`] if a temporary chunk was deleted before its hold began.
    pub async fn confirm(&self, held: &HeldChunks) -> Result<()> {
        let chunks: Vec<_> = held.chunks.iter().map(|chunk| chunk.id).collect();
        self.services()?.gc.confirm_hold(&chunks).await
    }

    /// Reads the content of a temporary chunk.
    pub async fn get(&self, chunk: ChunkId) -> Result<Bytes> {
        temporary::content_of(&self.get_plain(chunk).await?)
    }

    /// Reads a chunk of an object.
    pub async fn get_plain(&self, chunk: ChunkId) -> Result<Bytes> {
        let services = self.services()?;
        let _request = ClientRequest::begin(&services.node);
        Ok(services.chunks.read(chunk, None).await?.0)
    }

    /// Whether every member answers that it does not have a chunk.
    pub fn is_deleted(&self, chunk: ChunkId) -> BoxFuture<'_, Result<bool>> {
        async move { Ok(self.services()?.gc.is_deleted(chunk).await) }.boxed()
    }

    /// Returns those of the chunks that no live peer holds. It costs a call to each peer.
    pub async fn unheld(&self, chunks: Vec<ChunkId>) -> Result<Vec<ChunkId>> {
        self.services()?.gc.unheld(chunks).await
    }

    fn services(&self) -> Result<Arc<Services>> {
        self.0.upgrade().ok_or(Error::Cancelled)
    }
}
