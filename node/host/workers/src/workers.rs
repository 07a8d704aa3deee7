//! Connects the pool of workers to a peer.

use std::path::PathBuf;
use std::sync::Arc;

use futures::future::{self, BoxFuture, FutureExt};
use shoal_chunker::SpoolDir;
use shoal_mesh::host::{MeshParts, OsRng, SystemPorts, SystemThreads};
use shoal_ports::{Clock, Spawner, TaskIo};
use shoal_programs::LocalPrograms;
use shoal_runtime::{Peer, ShipmentHost, ShippedActorRunner, TurnInput, TurnOutput};
use shoal_tasks::worker::{ShippedAttempt, TaskWorkers};
use shoal_tasks::{TaskCompute, TaskComputeConfig, Tasks};
use shoal_types::{Error, JobId, PeerId, Result, Shipment, TaskReport};

use crate::pool::Pool;

/// The part of a peer that plans the jobs of shipped programs, and runs their code if its owner allows that.
#[derive(Clone)]
pub struct Workers {
    compute: TaskCompute,
    pool: Option<Arc<Pool>>,
    clock: Arc<dyn Clock>,
    spawner: Arc<dyn Spawner>,
}

/// The pool as the peer's services call it.
struct PoolHost(Arc<Pool>);

/// Refuses tasks that were meant for this peer before a restart, so that they run elsewhere.
struct NoWorkers(PeerId);

impl Workers {
    /// `memory_bytes` is the budget for the outputs of tasks. Call it inside a tokio runtime.
    pub fn new(
        peer: PeerId,
        system: &SystemPorts,
        programs: Option<LocalPrograms>,
        spill_dir: PathBuf,
        memory_bytes: u64,
        slots: u32,
    ) -> Self {
        let compute = TaskCompute::new(TaskComputeConfig {
            peer,
            tasks: Tasks::new(),
            threads: Arc::new(SystemThreads::new(peer, slots)),
            spawner: system.spawner(),
            clock: system.clock(),
            memory_bytes,
            spill_dir: Some(Arc::new(SpoolDir { path: spill_dir, peer })),
            small_chunks: None,
        });
        let pool = programs.map(|programs| Arc::new(Pool::new(peer, programs, memory_bytes, slots)));
        match &pool {
            Some(pool) => compute.use_workers(pool.clone()),
            None => compute.use_workers(Arc::new(NoWorkers(peer))),
        }
        Self { compute, pool, clock: system.clock(), spawner: system.spawner() }
    }

    pub fn compute(&self) -> TaskCompute {
        self.compute.clone()
    }

    /// Connects it to its peer, as soon as that has started. All workers are killed when the peer's tasks end.
    pub fn attach(&self, peer: &Peer) -> Result<()> {
        self.compute.attach(peer);
        let Some(pool) = &self.pool else { return Ok(()) };
        let mesh = MeshParts::new(peer.clone(), self.clock.clone(), self.spawner.clone(), Arc::new(OsRng::new()?));
        self.spawner.spawn("worker processes", pool.clone().serve(mesh).boxed());
        let host = Arc::new(PoolHost(pool.clone()));
        peer.host_shipments(host.clone());
        peer.host_shipped_actors(host);
        Ok(())
    }

    /// Kills all workers. Their calls fail with an error that has them run on other peers.
    pub fn stop(&self) {
        self.pool.iter().for_each(|pool| pool.stop());
    }
}

impl ShipmentHost for PoolHost {
    fn prepare(&self, shipment: Arc<Shipment>, _: Arc<dyn TaskIo>) -> BoxFuture<'static, Result<()>> {
        let pool = self.0.clone();
        async move { pool.shared_worker(&shipment).await.map(drop) }.boxed()
    }
}

impl ShippedActorRunner for PoolHost {
    fn fitness(&self, shipment: Arc<Shipment>, io: Arc<dyn TaskIo>) -> BoxFuture<'static, Result<()>> {
        self.prepare(shipment, io)
    }

    fn run_turn(
        &self,
        shipment: Arc<Shipment>,
        turn: TurnInput,
        _: Arc<dyn TaskIo>,
    ) -> BoxFuture<'static, Result<TurnOutput>> {
        let pool = self.0.clone();
        async move { pool.run_turn(&shipment, turn).await }.boxed()
    }
}

impl TaskWorkers for NoWorkers {
    fn run(self: Arc<Self>, _: Arc<Shipment>, _: ShippedAttempt) -> BoxFuture<'static, Result<TaskReport>> {
        future::err(Error::Unreachable { peer: self.0, why: "it has restarted without --allow-exec".into() }).boxed()
    }

    fn forget(&self, _: JobId) {}
}
