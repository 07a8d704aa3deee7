//! Spreads small Rust jobs over the mesh, by counting the tasks that this peer has handed to each other one.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::Ordering::Relaxed;

use parking_lot::Mutex;
use shoal_job::{Job, PeerLoad, least_loaded_peers};
use shoal_messages::Capability;
use shoal_types::{JobPlan, PeerId};

use super::{CoordinatorPhase, CoordinatorState};
use crate::capabilities::executors::{Executor, spare_leaving};
use crate::jobs::Jobs;

/// At most so many slots of another peer count. Each call has a flow, and this is half of the flows that it accepts.
const REMOTE_SLOTS_MAX: u32 = 64;

type TasksByPeer = BTreeMap<PeerId, u32>;

/// The unfinished attempts of all Rust jobs that this peer coordinates.
#[derive(Default)]
pub(crate) struct AssignedTasks(Arc<Mutex<TasksByPeer>>);

/// One job's part of the [`AssignedTasks`]. Dropping it subtracts that part.
pub(super) struct LoadShare {
    total: Arc<Mutex<TasksByPeer>>,
    own: TasksByPeer,
}

impl LoadShare {
    pub(super) fn new(assigned: &AssignedTasks) -> Self {
        Self { total: assigned.0.clone(), own: TasksByPeer::new() }
    }

    fn set(&mut self, own: TasksByPeer) {
        if own == self.own {
            return;
        }
        let mut total = self.total.lock();
        for (peer, tasks) in &own {
            *total.entry(*peer).or_default() += tasks;
        }
        for (peer, tasks) in std::mem::replace(&mut self.own, own) {
            total.entry(peer).and_modify(|total| *total -= tasks);
        }
        total.retain(|_, tasks| *tasks > 0);
    }
}

impl Drop for LoadShare {
    fn drop(&mut self) {
        self.set(TasksByPeer::new());
    }
}

impl CoordinatorState {
    /// Chooses peers for the tasks that read no data, by stage and partition: one at each site, since the scheduler
    /// chooses the site later. They count at once, so that jobs which start together see each other.
    pub(super) fn place_by_load(
        &mut self,
        plan: &JobPlan,
        executors: &BTreeMap<PeerId, Executor>,
    ) -> BTreeMap<(usize, usize), Vec<PeerId>> {
        let mut placed = BTreeMap::<_, Vec<PeerId>>::new();
        if !self.is_rust() {
            return placed;
        }
        let mut executors = executors.clone();
        spare_leaving(&mut executors);
        let slots: u32 = executors.values().map(|executor| executor.slots).sum();
        let sites = self.jobs.sites();
        let mut total = self.load.total.lock();
        for (at, stage) in plan.stages.iter().enumerate() {
            // A wider stage fills all slots by itself.
            if stage.partitions > slots || !stage.inputs.is_empty() || !stage.chunks.iter().all(Vec::is_empty) {
                continue;
            }
            let mut by_site = BTreeMap::<_, BTreeMap<PeerId, PeerLoad>>::new();
            for (peer, executor) in &executors {
                let slots = self.jobs.slots_for_calls(*peer, executor);
                let load = PeerLoad { slots, tasks: self.jobs.tasks_at(*peer, &total) };
                by_site.entry(sites.site_of(*peer)).or_default().insert(*peer, load);
            }
            for loads in by_site.values() {
                let peers = least_loaded_peers(loads, self.jobs.me, at + 1 == plan.stages.len(), stage.partitions);
                for (partition, peer) in peers.into_iter().enumerate() {
                    placed.entry((at, partition)).or_default().push(peer);
                    *total.entry(peer).or_default() += 1;
                    *self.load.own.entry(peer).or_default() += 1;
                }
            }
        }
        placed
    }

    /// Counts the attempts that this job has now.
    pub(super) fn publish_load(&mut self) {
        let counts = self.is_rust() && matches!(self.phase, CoordinatorPhase::Running);
        self.load.set(self.job.as_ref().filter(|_| counts).map(Job::attempts_by_peer).unwrap_or_default());
    }

    /// Keeps rivals away from the peers whose slots are taken by other jobs.
    pub(super) fn report_busy_peers(&mut self) {
        let Some(job) = self.job.as_mut().filter(|_| self.work.as_rust().is_some()) else { return };
        let total = self.load.total.lock();
        let busy = self.workers.iter().filter(|(peer, worker)| self.jobs.tasks_at(**peer, &total) >= worker.slots);
        job.set_busy_peers(busy.map(|(peer, _)| *peer).collect());
    }

    /// Whether a Rust task has submitted this job, and waits for it.
    pub(super) fn is_nested_rust_job(&self) -> bool {
        self.is_rust() && self.record.terms.waiter.is_some()
    }
}

impl Jobs {
    /// How many jobs this peer coordinates at once. A call is a job, so a program needs one for each slot of its mesh.
    pub(crate) fn running_jobs_max(&self) -> usize {
        let configured = self.config.bounds.running_jobs;
        if self.capabilities.has_engine() {
            return configured;
        }
        let mut peers = self.capabilities.same_build();
        if self.own_shipment.get().is_some() {
            peers.extend(self.capabilities.peers_with(&Capability::engine()));
        }
        configured.max(peers.iter().map(|(peer, executor)| self.slots_for_calls(*peer, executor) as usize).sum())
    }

    fn slots_for_calls(&self, peer: PeerId, executor: &Executor) -> u32 {
        if peer == self.me { executor.slots } else { executor.slots.min(REMOTE_SLOTS_MAX) }
    }

    /// The tasks that need a slot of a peer. Only of itself does this peer know more than what it has assigned.
    fn tasks_at(&self, peer: PeerId, assigned: &TasksByPeer) -> u32 {
        let assigned = assigned.get(&peer).copied().unwrap_or(0);
        if peer != self.me {
            return assigned;
        }
        (assigned + self.runner.foreign_tasks.load(Relaxed)).saturating_sub(self.runner.waiters.count() as u32)
    }
}
