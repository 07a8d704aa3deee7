//! Keeps the short tasks of a repeated scan for the peers that have their columns decoded.
//!
//! An idle peer would have to read and decode them, which takes some ten times as long as the task. This is the delay
//! scheduling of Zaharia et al., but only where the finished tasks show that waiting pays.

use std::collections::BTreeMap;
use std::time::Duration;

use shoal_types::{PeerId, StageId};

use super::{Job, Worker};

/// Tasks wait for a peer that should begin them all within this time, and has begun one within it.
const CACHE_WAIT: Duration = Duration::from_millis(200);

/// Handing a task over takes about so long, however short the task is.
const TASK_SECONDS_MIN: f64 = 0.002;

/// What a scan has shown about the caches. One that was shared unevenly shows nothing.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum ScanHomes {
    /// The peer of each task.
    At(Vec<PeerId>),
    /// Its tasks have read their files again at their homes, so they are better off at their chunks.
    Uncached,
}

impl Job {
    /// Gives each task of a scan the peer that has run it for an equal query. Call it before any peer is up.
    pub fn return_to_homes(&mut self, stage: StageId, homes: &[PeerId]) {
        let Some(stage) = self.stages.get_mut(stage.0 as usize).filter(|it| it.tasks.len() == homes.len()) else {
            return;
        };
        let preferred = homes.iter().zip(&stage.preferred).map(|(home, holders)| {
            Vec::from_iter([*home].into_iter().chain(holders.iter().copied().filter(|peer| peer != home)))
        });
        stage.assign(Vec::new(), preferred.collect());
        stage.has_homes = true;
    }

    /// The peers that have run the tasks of a finished scan, and may have their columns now.
    pub fn homes(&self, stage: StageId) -> Option<ScanHomes> {
        let (at, stage) = (stage.0 as usize, self.stages.get(stage.0 as usize)?);
        if !stage.is_done() || stage.tasks.len() < 2 || stage.chunks_of(0) == 0 || self.has_sites() {
            return None;
        }
        if stage.has_homes && stage.costs.are_cached() == Some(false) {
            return Some(ScanHomes::Uncached);
        }
        let homes = Vec::from_iter(self.pins(at).iter().map(|pin| pin.holder));
        let slots: usize = self.workers.values().map(|worker| worker.slots as usize).sum();
        let mut counts = BTreeMap::<PeerId, usize>::new();
        homes.iter().for_each(|home| *counts.entry(*home).or_default() += 1);
        let share =
            |peer| self.workers.get(peer).map_or(0, |it| (homes.len() * it.slots as usize).div_ceil(slots.max(1)));
        counts.iter().all(|(peer, count)| *count <= share(peer) * 3 / 2 + 1).then_some(ScanHomes::At(homes))
    }

    /// Whether the pending tasks of a stage are left to their first choices for now.
    pub(super) fn waits_for_caches(&self, at: usize) -> bool {
        let stage = &self.stages[at];
        let is_scan = stage.pending.first().is_some_and(|partition| stage.chunks_of(*partition) > 0);
        let Some(now) = self.time.filter(|_| is_scan && stage.is_cached()) else { return false };
        let seconds = stage.costs.duration().unwrap_or(0.0);
        let is_prompt = |worker: &Worker, tasks: usize| {
            worker.is_usable()
                && now < worker.started + CACHE_WAIT
                && tasks.div_ceil(worker.slots as usize) as f64 * seconds.max(TASK_SECONDS_MIN)
                    <= CACHE_WAIT.as_secs_f64()
        };
        let queues = stage.pending_by_first.iter().map(|(peer, tasks)| (self.workers.get(peer), tasks.len()));
        let prompt = queues.filter(|(worker, tasks)| worker.is_some_and(|worker| is_prompt(worker, *tasks)));
        prompt.map(|(_, tasks)| tasks).sum::<usize>() == stage.pending.len()
    }
}
