//! Stores this program's executables, and adds them to the jobs of its tasks. See `docs/design/shipping.md`.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering::Relaxed};

use bytes::Bytes;
use futures::lock::Mutex;
use futures::{StreamExt, TryStreamExt, stream};
use shoal_cluster::common::ServiceFuture;
use shoal_cluster::common::client_load::ClientRequest;
use shoal_messages::{Capability, release_of};
use shoal_objects::gc::holds::Hold;
use shoal_types::{BuildRule, Caller, ErrorClass, JobOptions, JobWork, Result, RustJob, Shipment};

use crate::jobs::Jobs;
use crate::jobs::record::JobRecord;

/// The chunks are confirmed again after this time: a peer that sleeps or is cut off for minutes loses its holds.
const CONFIRMED_FOR_MS: u64 = 60_000;

/// Chunks that are written at the same time.
const CHUNKS_AT_ONCE: usize = 4;

/// Attempts to record the chunks of a job. Each waits for a quorum by itself.
const PIN_ATTEMPTS: u32 = 3;

/// A shipment before it is stored.
pub struct PackedShipment {
    /// Its executables list no chunks yet.
    pub shipment: Shipment,
    /// For each executable, the contents of its chunks.
    pub pieces: Vec<Vec<Bytes>>,
}

/// The code that this peer ships.
pub(crate) struct OwnShipment {
    packed: PackedShipment,
    stored: Mutex<Option<StoredShipment>>,
    has_seen_stock_member: AtomicBool,
}

struct StoredShipment {
    shipment: Arc<Shipment>,
    confirmed_ms: u64,
    _holds: Vec<Hold>,
}

impl Jobs {
    pub(crate) fn ship_code(&self, packed: PackedShipment) {
        self.own_shipment.get_or_init(|| OwnShipment {
            packed,
            stored: Mutex::new(None),
            has_seen_stock_member: false.into(),
        });
    }

    /// Stores this program's code at the first call. Returns `None` if it does not ship.
    pub(crate) fn store_own_shipment(&self) -> ServiceFuture<'_, Result<Option<Arc<Shipment>>>> {
        Box::pin(async move {
            let Some(own) = self.own_shipment.get() else { return Ok(None) };
            let mut stored = own.stored.lock().await;
            if let Some(stored) = &mut *stored
                && self.is_still_stored(stored).await
            {
                return Ok(Some(stored.shipment.clone()));
            }
            Ok(Some(stored.insert(self.store_shipment(&own.packed).await?).shipment.clone()))
        })
    }

    /// Adds this program's code to a job of one of its tasks, unless the job names its builds.
    pub(super) async fn add_own_shipment(&self, work: &mut JobWork) -> Result<()> {
        if let JobWork::Rust(job) = work
            && self.ships(job)
        {
            let has_hosts = self.has_seen_stock_member() || self.has_guest_with_workers().await;
            let shipment = if has_hosts { self.store_own_shipment().await? } else { None };
            job.builds = shipment.map_or(BuildRule::ONE, BuildRule::Shipped);
        }
        Ok(())
    }

    /// Refuses a job of this program before its code is uploaded, if no peer of `shoal up` runs programs.
    pub(super) async fn check_hosts(
        self: &Arc<Self>,
        caller: &Caller,
        work: &JobWork,
        options: JobOptions,
    ) -> Result<()> {
        let (Some(own), Some(job)) = (self.own_shipment.get(), work.as_rust()) else { return Ok(()) };
        if !self.ships(job) || !self.has_seen_stock_member() || own.stored.lock().await.is_some() {
            return Ok(());
        }
        let engines = self.capabilities.peers_with(&Capability::engine());
        let asked = engines.iter().map(|(peer, it)| self.capabilities.runs_programs(*peer, it.incarnation));
        let refuses = |runs: Result<bool>| std::future::ready(runs == Ok(false));
        if engines.is_empty() || !stream::iter(Vec::from_iter(asked)).buffer_unordered(engines.len()).all(refuses).await
        {
            return Ok(());
        }
        // Such peers refuse it without looking for its chunks.
        let builds = BuildRule::Shipped(Arc::new(own.packed.shipment.clone()));
        self.check_shipment(caller, &JobWork::Rust(RustJob { builds, ..job.clone() }), options).await
    }

    /// Refuses shipped code that the caller may not run, or that all peers refuse.
    pub(super) async fn check_shipment(
        self: &Arc<Self>,
        caller: &Caller,
        work: &JobWork,
        options: JobOptions,
    ) -> Result<()> {
        let Some(shipment) = work.shipment() else { return Ok(()) };
        // A worker's calls into the mesh have the rights of its peer.
        caller.check_admin("run shipped Rust code")?;
        self.capabilities.recheck_refusals(shipment).await;
        let survey = self.capabilities.await_fitness(shipment).await;
        if !survey.is_refused() {
            return Ok(());
        }
        // A repeated request needs no peer to find its job.
        if let Some(request) = options.request_id
            && self.records.read_record(self.new_job_id(Some(caller.scoped(request)))).await?.is_some()
        {
            return Ok(());
        }
        Err(self.capabilities.no_fit_peer(shipment, &survey))
    }

    /// Keeps the code of a recorded job until its end, even across a restart of the whole mesh.
    pub(super) async fn pin_shipment(&self, record: &JobRecord) -> Result<()> {
        let Some(shipment) = record.work().and_then(|work| work.shipment()) else {
            return Ok(());
        };
        let chunks: Vec<_> = shipment.chunks().cloned().collect();
        for _ in 1..PIN_ATTEMPTS {
            match self.records.pin_chunks(record.job, "code", &chunks).await {
                Err(error) if error.class() == ErrorClass::Retry => {}
                outcome => return outcome,
            }
        }
        self.records.pin_chunks(record.job, "code", &chunks).await
    }

    /// Whether this program has ever seen a member of `shoal up`, whose version has no hash of capabilities.
    pub(crate) fn has_seen_stock_member(&self) -> bool {
        let is_known = self.members.look(|table| {
            let mut infos = table.entries.values().filter_map(|entry| entry.info.as_ref());
            infos.any(|info| !info.is_guest && release_of(&info.version) == info.version)
        });
        self.own_shipment.get().is_some_and(|own| own.has_seen_stock_member.fetch_or(is_known, Relaxed) || is_known)
    }

    fn ships(&self, job: &RustJob) -> bool {
        self.own_shipment.get().is_some()
            && self.capabilities.own.contains(&Capability::task_of(job))
            && job.builds == BuildRule::ONE
    }

    /// Whether a live guest offers to run code. An operator's guest must not take the jobs from library peers.
    async fn has_guest_with_workers(&self) -> bool {
        let engines = self.capabilities.peers_with(&Capability::engine());
        !engines.is_empty() && self.capabilities.program_peers().await.iter().any(|peer| engines.contains_key(peer))
    }

    async fn is_still_stored(&self, stored: &mut StoredShipment) -> bool {
        let now_ms = self.ports.clock.wall_ms();
        if now_ms.abs_diff(stored.confirmed_ms) >= CONFIRMED_FOR_MS {
            let chunks: Vec<_> = stored.shipment.chunks().map(|chunk| chunk.id).collect();
            if self.gc.confirm_hold(&chunks).await.is_err() {
                return false;
            }
            stored.confirmed_ms = now_ms;
        }
        true
    }

    /// Writes the chunks. An owner that already has a chunk is not sent it again.
    async fn store_shipment(&self, packed: &PackedShipment) -> Result<StoredShipment> {
        let _request = ClientRequest::begin(&self.node);
        let mut shipment = packed.shipment.clone();
        let mut holds = Vec::new();
        for (executable, pieces) in shipment.executables.iter_mut().zip(&packed.pieces) {
            let puts: Vec<_> = pieces.iter().map(|piece| self.gc.put_temporary(piece.clone())).collect();
            let mut puts = stream::iter(puts).buffered(CHUNKS_AT_ONCE);
            while let Some((chunk, hold)) = puts.try_next().await? {
                executable.chunks.push(chunk);
                holds.push(hold);
            }
        }
        let bytes: u64 = shipment.chunks().map(|chunk| u64::from(chunk.bytes)).sum();
        tracing::info!(shipment = %shipment.id, bytes, "stored this program's executables");
        Ok(StoredShipment { shipment: Arc::new(shipment), confirmed_ms: self.ports.clock.wall_ms(), _holds: holds })
    }
}
