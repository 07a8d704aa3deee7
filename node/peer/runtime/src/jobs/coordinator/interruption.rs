//! Ends a job early, for a cancellation, a timeout or the end of its key. A write that may be committing is let finish
//! first: a job that counts as cancelled must have changed nothing.

use std::time::Duration;

use ractor::ActorRef;
use shoal_job::Action;
use shoal_ports::TaskHandle;
use shoal_types::{Caller, Error};

use super::{CoordinatorMsg, CoordinatorPhase, CoordinatorState, JobOrigin};
use crate::jobs::Jobs;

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

impl Jobs {
    /// Tells a coordinator when its key ends. A subquery ends with the query or the step that waits for it.
    pub(super) fn watch_key(
        &self,
        caller: &Caller,
        origin: &JobOrigin,
        job: &ActorRef<CoordinatorMsg>,
    ) -> Option<TaskHandle> {
        let key = caller.key().filter(|_| !matches!(origin, JobOrigin::Subquery { .. }))?.clone();
        let (keys, job) = (self.keys.clone(), job.clone());
        Some(self.spawn("job key", async move {
            let what = format!("the job was stopped: {}", keys.until_ended(&key).await);
            let _ = job.cast(CoordinatorMsg::KeyEnded(Error::forbidden(what, "submit it again with another key")));
        }))
    }
}
