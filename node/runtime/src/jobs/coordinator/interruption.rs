//! Ends a job early, for a cancellation or a timeout. A write that may be committing is let finish
//! first: a job that counts as cancelled must have changed nothing.

use std::time::Duration;

use shoal_job::Action;
use shoal_types::Error;

use super::{CoordinatorPhase, CoordinatorState};

/// How long a commit may go on after its job was interrupted.
const COMMIT_GRACE: Duration = Duration::from_secs(5);

/// The same for planning, in which statements without rows take effect.
const PLANNING_GRACE: Duration = Duration::from_secs(2);

impl CoordinatorState {
    /// Fails the job with `why`, now or once it is known not to commit.
    pub(super) fn interrupt(&mut self, why: Error) -> Vec<Action> {
        let now = self.jobs.ports.clock.now();
        self.interruption.get_or_insert((why, now));
        self.end_if_interrupted()
    }

    pub(super) fn end_if_interrupted(&self) -> Vec<Action> {
        let Some((why, since)) = &self.interruption else { return Vec::new() };
        let waited = self.jobs.ports.clock.now().saturating_sub(*since);
        let error = match self.phase {
            _ if !self.record.is_durable || !self.is_write() => why.clone(),
            CoordinatorPhase::Planning(_) if !self.runs_programs() && waited < PLANNING_GRACE => return Vec::new(),
            _ if !self.may_be_committing() && !self.settlement.has_begun() => why.clone(),
            _ if waited < COMMIT_GRACE => return Vec::new(),
            _ => Error::unknown_outcome(format!("the job was stopped in its last task ({why})"), ""),
        };
        vec![Action::Failed(error)]
    }

    /// Whether the one task of the last stage has begun, here or under an earlier coordinator.
    fn may_be_committing(&self) -> bool {
        let Some(job) = &self.job else { return matches!(self.phase, CoordinatorPhase::Adopting) };
        let stages = job.progress();
        // Programs without a stage behind them name their output as they go.
        let has_commit = stages.len() > 1 || !self.runs_programs();
        has_commit && stages.last().is_some_and(|last| last.tasks == 1 && last.running + last.done + last.reruns > 0)
    }
}
