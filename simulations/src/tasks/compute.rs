//! Gives a simulated peer a user's tasks in the place of its engine.

use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;

use futures::future::{BoxFuture, FutureExt};
use shoal_chunker::CutLimits;
use shoal_messages::{Capabilities, Capability};
use shoal_ports::{Clock, Ports};
use shoal_runtime::ActorRunner;
use shoal_tasks::{TaskCompute, TaskComputeConfig, TaskThreads};
use shoal_types::Result;

use crate::host::HostId;
use crate::panics;
use crate::random::Random;
use crate::world::World;

/// The longest virtual time that a task takes.
const TASK_TIME_MAX: Duration = Duration::from_secs(2);

/// Runs a function on the simulator's one thread, after the virtual time that it is said to take.
struct VirtualThreads {
    clock: Arc<dyn Clock>,
    random: Mutex<Random>,
}

impl TaskThreads for VirtualThreads {
    fn start(&self, work: Box<dyn FnOnce() + Send>) -> BoxFuture<'static, Result<()>> {
        let takes = self.random.lock().unwrap_or_else(PoisonError::into_inner).time_below(TASK_TIME_MAX);
        let finish = move |()| {
            work();
            // A user's panic fails its job, and is no bug of the mesh.
            panics::take();
            Ok(())
        };
        self.clock.sleep(takes).map(finish).boxed()
    }
}

impl World {
    /// Replaces the engine of a peer that starts, if this world has a user's tasks. Returns its capabilities then,
    /// and what runs its actors. If the world only has classes of actors, the engine stays.
    pub(crate) fn install_tasks(
        &self,
        host: HostId,
        incarnation: u64,
        ports: &mut Ports,
    ) -> Option<(Capabilities, Arc<dyn ActorRunner>)> {
        let actors = self.state().actors.clone();
        let keeps_engine = actors.is_some();
        let tasks = actors.or_else(|| self.state().tasks.clone())?;
        let capabilities = tasks.capabilities().ok()?;
        let random = Mutex::new(self.random(&[700, u64::from(host.0), incarnation]));
        let target_bytes = self.config().chunk_bytes;
        let compute = Arc::new(TaskCompute::new(TaskComputeConfig {
            peer: ports.transport.local(),
            tasks,
            threads: Arc::new(VirtualThreads { clock: ports.clock.clone(), random }),
            spawner: ports.spawner.clone(),
            clock: ports.clock.clone(),
            memory_bytes: u64::MAX,
            spill_dir: None,
            small_chunks: Some(CutLimits { target_bytes, min_bytes: target_bytes / 4, ..CutLimits::default() }),
        }));
        if keeps_engine {
            let actors = capabilities.iter().filter(|capability| **capability != Capability::tasks());
            return Some((actors.cloned().chain([Capability::engine()]).collect(), compute.actor_runner()));
        }
        ports.compute = compute.clone();
        Some((capabilities, compute.actor_runner()))
    }
}
