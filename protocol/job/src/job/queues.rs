//! Gives peers short tasks ahead of their slots, so that no slot waits for a round trip.
//!
//! A queue holds a few milliseconds of work, or scans that begin while others wait for a remote file. So a queued
//! attempt counts as running, for races and for deaths.

use shoal_types::PeerId;

use super::{Action, Job, Worker};
use crate::task::TaskState;

/// The work that waits for each slot.
const QUEUED_SECONDS: f64 = 0.004;

/// Reports count whole milliseconds, so a task is taken to need at least so long.
const TASK_SECONDS_MIN: f64 = 0.0005;

/// The most tasks of one job that wait at a peer.
const QUEUED_MAX: u32 = 32;

impl Job {
    /// Lets short tasks wait at their peers.
    pub fn allow_queues(&mut self) {
        self.queues = true;
    }

    /// Queues tasks of a stage that waits for a store or has proved short.
    pub(super) fn fill_queues(&mut self, at: usize, actions: &mut Vec<Action>) {
        if !self.queues || self.has_sites() {
            return;
        }
        let stage = &self.stages[at];
        let depth = stage.costs.duration().map_or(0, |seconds| (QUEUED_SECONDS / seconds.max(TASK_SECONDS_MIN)) as u32);
        let (depth, unqueued) = if stage.scans_remote_files && !stage.is_cached() {
            (depth.max(1), 0)
        } else {
            // The last ones go to the slots that become free first.
            (depth, self.workers.values().map(|worker| worker.slots as usize).sum())
        };
        while depth > 0
            && self.stages[at].pending.len() > unqueued
            && let Some((partition, peer)) = self.next_queued(at, depth)
        {
            let attempt = self.start((at, partition), peer, actions);
            self.set_state((at, partition), TaskState::Running { attempt, rival: None });
        }
    }

    /// The peer with the shortest queue, and a task for it. A scan waits only at its first choice.
    fn next_queued(&self, at: usize, depth: u32) -> Option<(usize, PeerId)> {
        let stage = &self.stages[at];
        let has_room = |worker: &Worker| worker.running < worker.slots + (worker.slots * depth).min(QUEUED_MAX);
        let open = self.workers.iter().filter(|(_, worker)| worker.is_usable() && has_room(worker));
        let offers = open.filter_map(|(peer, worker)| {
            let own = stage.pending_by_first.get(peer).and_then(|own| own.first());
            let partition = own.or(stage.pending.last().filter(|partition| stage.chunks_of(**partition) == 0))?;
            Some((worker.running / worker.slots, *partition, *peer))
        });
        offers.min().map(|(_, partition, peer)| (partition, peer))
    }
}
