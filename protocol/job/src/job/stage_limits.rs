//! Schedules stages that only some peers can run, or only so many tasks of at once.
//!
//! Their tasks are not raced, and go to any site: the peers that fit are scarcer than the line.

use std::collections::BTreeMap;

use shoal_types::{PeerId, StageId};

use super::{Action, Job, Worker};
use crate::task::TaskState;

/// The most tasks of a stage that run at once.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct StageLimit {
    /// A peer that is not listed gets none.
    pub by_peer: BTreeMap<PeerId, u32>,
    pub in_all: u32,
}

impl Job {
    /// Sets or lifts the limit of a stage. It holds from the next event or tick; running tasks continue.
    pub fn limit_stage(&mut self, stage: StageId, limit: Option<StageLimit>) {
        if let Some(stage) = self.stages.get_mut(stage.0 as usize) {
            stage.limit = limit;
        }
    }

    /// Whether a stage has tasks that lack only a peer.
    pub fn has_ready_tasks(&self, stage: StageId) -> bool {
        let at = stage.0 as usize;
        self.ready_stages().contains(&at) && self.stages[at].pending.len() + self.stages[at].reserved.len() > 0
    }

    pub(super) fn start_limited(&mut self, at: usize, actions: &mut Vec<Action>) {
        let (stage, mut running) = (&self.stages[at], BTreeMap::<PeerId, u32>::new());
        for attempt in stage.running.iter().flat_map(|partition| stage.tasks[*partition].state.attempts()) {
            *running.entry(attempt.peer).or_default() += 1;
        }
        while let Some((partition, peer)) = self.next_limited_task(at, &running) {
            let attempt = self.start((at, partition), peer, actions);
            self.set_state((at, partition), TaskState::Running { attempt, rival: None });
            let count = running.entry(peer).or_default();
            *count += 1;
            let processes = self.stages[at].processes.entry(peer).or_default();
            *processes = (*processes).max(*count);
        }
    }

    /// Whether this peer is a guest that runs a stage that no member can run.
    pub fn is_needed_as_guest(&self, peer: PeerId) -> bool {
        let mut limits = self.stages.iter().filter_map(|stage| stage.limit.as_ref());
        self.guests.contains(&peer) && limits.any(|limit| limit.by_peer.contains_key(&peer) && !self.fits_member(limit))
    }

    /// A peer with an idle process comes first, since a new process must load its model.
    fn next_limited_task(&self, at: usize, running: &BTreeMap<PeerId, u32>) -> Option<(usize, PeerId)> {
        let stage = &self.stages[at];
        let limit = stage.limit.as_ref().filter(|limit| stage.running.len() < limit.in_all as usize)?;
        let has_usable = self.fit_peers(limit).any(|(_, worker, _)| worker.is_usable());
        let fits_member = self.fits_member(limit);
        let offers = self.fit_peers(limit).filter_map(|(peer, worker, most)| {
            let running = running.get(&peer).copied().unwrap_or(0);
            if running >= most || worker.running >= worker.slots {
                return None;
            }
            let choices = [
                (!fits_member || !self.guests.contains(&peer)).then_some(&stage.reserved),
                stage.pending_by_first.get(&peer),
                stage.pending_by_preferred.get(&peer),
                stage.pending_by_site.get(&self.sites.site_of(peer)),
                Some(&stage.pending),
            ];
            // A benched peer takes only reserved tasks while others can work.
            let choices = if has_usable && !worker.is_usable() { &choices[..1] } else { &choices[..] };
            let (rank, partition) = choices.iter().enumerate().find_map(|(rank, it)| Some((rank, *(*it)?.first()?)))?;
            let is_cold = stage.processes.get(&peer).is_none_or(|processes| running >= *processes);
            let is_far = !self.is_at_site_of((at, partition), peer);
            Some((is_cold, is_far, worker.running, rank, partition, peer))
        });
        offers.min().map(|(.., partition, peer)| (partition, peer))
    }

    fn fits_member(&self, limit: &StageLimit) -> bool {
        self.fit_peers(limit).any(|(peer, ..)| !self.guests.contains(&peer))
    }

    fn fit_peers<'a>(&'a self, limit: &'a StageLimit) -> impl Iterator<Item = (PeerId, &'a Worker, u32)> {
        let known = limit.by_peer.iter().filter_map(|(peer, most)| Some((*peer, self.workers.get(peer)?, *most)));
        known.filter(|(_, worker, most)| worker.slots > 0 && *most > 0)
    }
}
