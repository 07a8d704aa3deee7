//! Gives a simulated peer a user's tasks in the place of its engine.

use std::sync::Arc;
use std::time::Duration;

use futures::future::{BoxFuture, FutureExt};
use parking_lot::Mutex;
use shoal_chunker::CutLimits;
use shoal_mesh::Mesh;
use shoal_mesh::host::{MeshLink, MeshParts};
use shoal_messages::{Capabilities, Capability};
use shoal_ports::{Clock, Ports, Rng, Spawner};
use shoal_runtime::Peer;
use shoal_tasks::{TaskCompute, TaskComputeConfig, TaskThreads};
use shoal_types::Result;

use super::lockstep;
use crate::host::HostId;
use crate::random::{Random, RngPort};
use crate::world::World;

/// The longest virtual time that a task takes.
const TASK_TIME_MAX: Duration = Duration::from_secs(2);

/// Runs a function in lockstep with the simulation, after the virtual time that it is said to take.
struct VirtualThreads {
    clock: Arc<dyn Clock>,
    spawner: Arc<dyn Spawner>,
    random: Mutex<Random>,
}

impl TaskThreads for VirtualThreads {
    fn start(&self, work: Box<dyn FnOnce() + Send>) -> BoxFuture<'static, Result<()>> {
        let takes = self.random.lock().time_below(TASK_TIME_MAX);
        let spawner = self.spawner.clone();
        self.clock.sleep(takes).map(|()| lockstep::start(work, spawner)).boxed()
    }

    fn block_on(&self, work: BoxFuture<'static, ()>) {
        lockstep::block_on(work);
    }
}

/// A user's tasks and actors on a peer that is starting.
pub(crate) struct InstalledTasks {
    compute: TaskCompute,
    link: MeshLink,
    clock: Arc<dyn Clock>,
    spawner: Arc<dyn Spawner>,
    rng: Arc<dyn Rng>,
    #[cfg(test)]
    shipping: super::shipping::ShippingPeer,
}

impl InstalledTasks {
    /// Connects them to their peer. Tasks can use the returned mesh until it is dropped.
    pub(crate) fn attach(self, peer: &Peer) -> Mesh {
        self.compute.attach(peer);
        #[cfg(test)]
        self.shipping.attach(peer);
        peer.host_named_actors(Some(self.compute.actor_runner()));
        let parts = MeshParts::new(peer.clone(), self.clock, self.spawner, self.rng);
        self.link.connect(&parts);
        Mesh::simulated(self.compute, parts)
    }
}

impl World {
    pub(super) fn mesh_of(&self, host: HostId) -> Option<Arc<Mesh>> {
        self.state().hosts[host.index()].running.as_ref()?.mesh.clone()
    }

    /// Replaces the engine of a peer that starts, if this world has a user's tasks. Returns its capabilities then,
    /// and what to attach to it. If the world only has classes of actors, the engine stays.
    pub(crate) fn install_tasks(
        &self,
        host: HostId,
        incarnation: u64,
        ports: &mut Ports,
    ) -> Option<(Capabilities, InstalledTasks)> {
        let actors = self.state().actors.clone();
        let keeps_engine = actors.is_some();
        let tasks = actors.or_else(|| self.state().tasks.clone())?;
        #[cfg(test)]
        let shipping = self.state().shipping.of(host, &ports.clock);
        #[cfg(test)]
        let tasks = shipping.tasks(tasks);
        let capabilities = tasks.capabilities().ok()?;
        let random = Mutex::new(self.random(&[700, u64::from(host.0), incarnation]));
        let target_bytes = self.config().chunk_bytes;
        let limits = CutLimits { target_bytes, min_bytes: target_bytes / 4, ..CutLimits::default() };
        let link = MeshLink::default();
        let compute = TaskCompute::new(TaskComputeConfig {
            peer: ports.transport.local(),
            tasks,
            threads: link.threads(VirtualThreads {
                clock: ports.clock.clone(),
                spawner: ports.spawner.clone(),
                random,
            }),
            spawner: ports.spawner.clone(),
            clock: ports.clock.clone(),
            memory_bytes: u64::MAX,
            spill_dir: None,
            small_chunks: (target_bytes < CutLimits::default().target_bytes).then_some(limits),
        });
        let rng = Arc::new(RngPort::new(self.random(&[705, u64::from(host.0), incarnation])));
        let installed = InstalledTasks {
            compute,
            link,
            clock: ports.clock.clone(),
            spawner: ports.spawner.clone(),
            rng,
            #[cfg(test)]
            shipping,
        };
        #[cfg(test)]
        if installed.shipping.has_engine() {
            installed.compute.share_memory_with(ports.compute.clone());
            ports.rust = Some(Arc::new(installed.compute.clone()));
            return Some((Capabilities::stock(), installed));
        }
        if keeps_engine {
            let actors = capabilities.iter().filter(|capability| **capability != Capability::tasks());
            return Some((actors.cloned().chain([Capability::engine()]).collect(), installed));
        }
        ports.compute = installed.compute.without_engine();
        ports.rust = Some(Arc::new(installed.compute.clone()));
        Some((capabilities, installed))
    }
}
