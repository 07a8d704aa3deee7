//! Keeps a query on one peer while that is faster than sending its exchanges over the links.

use std::collections::{BTreeMap, VecDeque};

use parking_lot::Mutex;
use shoal_job::{Action, MeshCapacity, Workload};
use shoal_types::{FragmentId, JobEvent, JobPlan, JobWork, PeerId, StageTraits};

use super::CoordinatorState;
use crate::capabilities::executors::Executor;
use crate::jobs::Jobs;

/// A query that scans less is not worth a measurement.
const SCANNED_BYTES_MIN: u64 = 8 << 20;

/// The links of more peers add up, and one peer holds few of the chunks.
const PEERS_MAX: usize = 8;

/// The queries whose work is remembered.
const WORKLOADS_MAX: usize = 128;

/// The work of recent queries, by their [`key_of`].
#[derive(Default)]
pub(crate) struct RecentWorkloads(Mutex<VecDeque<(FragmentId, Workload)>>);

/// What decides where a query runs.
pub(super) struct Confinement {
    key: FragmentId,
    workload: Workload,
    mesh: MeshCapacity,
    /// The peer that gets all tasks for now.
    only_peer: Option<PeerId>,
    was_confined: bool,
}

impl Jobs {
    /// Measures the links on which [`CoordinatorState::confine`] will decide. A query waits for that.
    pub(super) async fn measure_links_for(&self, work: &JobWork, plan: &JobPlan) {
        let traits = || plan.stages.iter().map(|stage| self.ports.compute.stage_traits(stage).unwrap_or_default());
        if work.as_rust().is_none() && may_confine(plan, &Vec::from_iter(traits())) {
            self.link_rates.refresh(self, &self.linked_peers(&self.capabilities.survey_runners(work).ready)).await;
        }
    }

    /// The executors on other machines. There are none in a large mesh, or in one with sites, which has its own rules.
    fn linked_peers(&self, executors: &BTreeMap<PeerId, Executor>) -> Vec<PeerId> {
        if executors.len() > PEERS_MAX || executors.keys().any(|peer| self.is_far(*peer)) {
            return Vec::new();
        }
        let here = self.config.info.machine;
        self.members.look(|table| {
            executors.keys().copied().filter(|peer| table.machine(*peer).is_some_and(|its| its != here)).collect()
        })
    }
}

impl CoordinatorState {
    /// Decides where a new plan begins to run.
    pub(super) fn confine(&mut self, plan: &JobPlan, executors: &BTreeMap<PeerId, Executor>) {
        self.confinement = None;
        let is_plain = !self.is_rust() && !self.record.terms.verifies && self.record.epoch == 0;
        let Some((peer, mesh)) = self.capacity(plan, executors).filter(|_| is_plain) else { return };
        let key = key_of(self.stages.iter().map(|(fragment, ..)| fragment));
        let known = self.jobs.recent_workloads.0.lock().iter().find(|(its, _)| *its == key).cloned();
        let workload = known.map_or_else(|| Workload::of(plan, &self.stage_traits), |(_, workload)| workload);
        let only_peer = workload.is_faster_alone(&mesh).then_some(peer);
        self.confinement = Some(Confinement { key, workload, mesh, only_peer, was_confined: only_peer.is_some() });
        if only_peer.is_some() {
            self.happened(JobEvent::Confined { peer, link_bytes_per_second: mesh.link_rate as u64 });
        }
    }

    /// Takes the slots of all peers but the chosen one, as long as that can work.
    pub(super) fn apply_confinement(&mut self, present: &mut BTreeMap<PeerId, Executor>) {
        let Some(only) = self.confinement.as_ref().and_then(|it| it.only_peer) else { return };
        if present.get(&only).is_none_or(|executor| executor.slots == 0) {
            return self.end_confinement();
        }
        present.iter_mut().filter(|(peer, _)| **peer != only).for_each(|(_, executor)| executor.slots = 0);
    }

    /// Spreads a confined job if its finished tasks show that this pays.
    pub(super) fn review_confinement(&mut self) -> Vec<Action> {
        let (Some(job), Some(confinement)) = (&self.job, &mut self.confinement) else { return Vec::new() };
        if confinement.only_peer.is_none() {
            return Vec::new();
        }
        confinement.workload.learn(job, true);
        if job.progress().iter().all(|stage| stage.done + stage.running == stage.tasks)
            || confinement.workload.is_faster_alone(&confinement.mesh)
        {
            return Vec::new();
        }
        self.end_confinement();
        self.members(None)
    }

    /// Keeps the work of an answered job for its next run.
    pub(super) fn remember_workload(&mut self) {
        let (Some(job), Some(confinement)) = (&self.job, &mut self.confinement) else { return };
        confinement.workload.learn(job, confinement.only_peer.is_some());
        let mut recent = self.jobs.recent_workloads.0.lock();
        recent.retain(|(key, _)| *key != confinement.key);
        recent.push_front((confinement.key, confinement.workload.clone()));
        recent.truncate(WORKLOADS_MAX);
    }

    pub(super) fn was_confined(&self) -> bool {
        self.confinement.as_ref().is_some_and(|it| it.was_confined)
    }

    fn end_confinement(&mut self) {
        self.confinement.iter_mut().for_each(|it| it.only_peer = None);
        self.happened(JobEvent::Spread);
    }

    /// Chooses the peer with the most slots, and this one among equals.
    fn capacity(&self, plan: &JobPlan, executors: &BTreeMap<PeerId, Executor>) -> Option<(PeerId, MeshCapacity)> {
        let jobs = may_confine(plan, &self.stage_traits).then_some(&self.jobs)?;
        let link_rate = jobs.link_rates.slowest(&jobs.linked_peers(executors))?;
        let members = executors.iter().filter(|(_, executor)| !executor.leaves && !executor.is_guest);
        let (peer, alone) = members.max_by_key(|(peer, executor)| (executor.slots, **peer == jobs.me))?;
        let layout = jobs.layout()?;
        let chunks = || plan.stages.iter().flat_map(|stage| stage.chunks.iter().flatten());
        let missing = chunks().filter(|chunk| chunk.is_remote_block() || !layout.is_owner(*peer, **chunk)).count();
        let mesh = MeshCapacity {
            peers: executors.len() as u32,
            slots: executors.values().map(|executor| executor.slots).sum(),
            link_rate,
            slots_alone: alone.slots,
            missing_share: missing as f64 / chunks().count().max(1) as f64,
        };
        Some((*peer, mesh))
    }
}

/// The needs of programs decide where those run.
fn may_confine(plan: &JobPlan, traits: &[StageTraits]) -> bool {
    plan.stages.len() > 1
        && traits.iter().all(|stage| stage.programs.is_empty())
        && traits.iter().map(|stage| stage.scanned_bytes).fold(0, u64::saturating_add) >= SCANNED_BYTES_MIN
}

fn key_of<'a>(fragments: impl Iterator<Item = &'a FragmentId>) -> FragmentId {
    FragmentId::of(&Vec::from_iter(fragments.flat_map(|fragment| *fragment.as_bytes())))
}
