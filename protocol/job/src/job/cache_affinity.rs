//! Keeps the short tasks of a repeated scan for the peers that have their columns decoded.
//!
//! An idle peer would have to read and decode them, which takes some ten times as long as the task. This is the delay
//! scheduling of Zaharia et al., but only where the finished tasks show that waiting pays.

use std::time::Duration;

use super::{Job, Worker};

/// Tasks wait for a peer that should begin them all within this time, and has begun one within it.
const CACHE_WAIT: Duration = Duration::from_millis(200);

/// Handing a task over takes about so long, however short the task is.
const TASK_SECONDS_MIN: f64 = 0.002;

impl Job {
    /// Whether the pending tasks of a stage are left to their first choices for now.
    pub(super) fn waits_for_caches(&self, at: usize) -> bool {
        let stage = &self.stages[at];
        let is_scan = stage.pending.first().is_some_and(|partition| stage.chunks_of(*partition) > 0);
        let Some((now, seconds)) =
            self.time.zip(stage.costs.duration()).filter(|_| is_scan && stage.costs.are_cached())
        else {
            return false;
        };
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
