//! Says what a job waits for.

use shoal_types::{Error, JobWait, StageId};

use super::{Job, Worker};
use crate::task::TaskState;

/// The most tasks of one kind that are named.
const NAMED_MAX: usize = 8;

impl Job {
    /// What keeps the job from its answer: failed tasks, then the oldest running ones, then slots.
    pub fn waits(&self) -> Vec<JobWait> {
        let mut waits = Vec::new();
        for (at, partition) in self.delayed_tasks().take(NAMED_MAX) {
            let task = self.task_id((at, partition));
            if let TaskState::Delayed { cause, .. } = &self.stages[at].tasks[partition].state {
                waits.push(match cause {
                    Error::ChunkLost { chunk } => JobWait::Chunk { task, chunk: *chunk },
                    error => JobWait::Retry { task: Some(task), error: error.clone() },
                });
            }
        }
        let mut running: Vec<_> = self.running_attempts().collect();
        running.sort_by_key(|(_, attempt)| attempt.since);
        waits.extend(running.into_iter().take(NAMED_MAX).map(|((at, partition), attempt)| JobWait::Task {
            task: self.task_id((at, partition)),
            peer: attempt.peer,
            elapsed_ms: self.now().saturating_sub(attempt.since).as_millis() as u64,
            usual_ms: self.stages[at].usual_duration().map(|usual| usual.as_millis() as u64),
        }));
        let mut slots = self.ready_stages().into_iter().filter_map(|at| {
            let tasks = (self.stages[at].pending.len() + self.stages[at].reserved.len()) as u32;
            (tasks > 0).then_some(JobWait::Slots { stage: StageId(at as u32), tasks })
        });
        if self.workers.values().any(Worker::is_usable) {
            waits.extend(slots);
        } else if slots.next().is_some() {
            waits.insert(0, JobWait::Peers);
        }
        waits
    }
}
