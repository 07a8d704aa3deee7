//! A new coordinator goes on from the attempts that its predecessor has left.

use std::time::Duration;

use shoal_types::{JobEvent, OutputId, PeerId, TaskReport};

use super::{Action, Job, Place};
use crate::task::{Attempt, TaskState};

impl Job {
    /// Accepts a finished attempt, unless its task has one. Call it before any peer is up, and
    /// before [`Job::adopt_running`]. No action means that it was not accepted.
    pub fn adopt_finished(&mut self, output: OutputId, peer: PeerId, report: TaskReport) -> Vec<Action> {
        let mut actions = Vec::new();
        if let Some(place) = self.adoptable(output, peer) {
            let took = Duration::from_millis(report.elapsed_ms);
            self.accept(place, output, peer, report, took, &mut actions);
        }
        actions
    }

    /// Like [`Job::adopt_finished`], for an attempt that still runs. The owner waits for its end.
    pub fn adopt_running(&mut self, output: OutputId, peer: PeerId) -> Vec<Action> {
        let Some(place) = self.adoptable(output, peer) else { return Vec::new() };
        let attempt = Attempt { number: output.attempt, peer, since: self.now() };
        self.set_state(place, TaskState::Running { attempt, rival: None });
        vec![Action::Happened(JobEvent::Started { output, peer })]
    }

    /// The place of a pending task. Its peer counts as one of the job from now on.
    fn adoptable(&mut self, output: OutputId, peer: PeerId) -> Option<Place> {
        let place =
            self.place_of(output.task).filter(|(at, partition)| self.stages[*at].pending.contains(partition))?;
        self.workers.entry(peer).or_default();
        Some(place)
    }
}
