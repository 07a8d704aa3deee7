//! Settles a write that fails after it may have committed: it is done if the table's log has it, and else its
//! outcome is unknown. See `docs/design/writes.md`.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering::SeqCst};

use shoal_job::Action;
use shoal_ports::CommitSearch;
use shoal_types::{Error, ErrorClass, JobWork, OutputId, Result};

use super::run::AttemptOutcome;
use super::{CoordinatorMsg, CoordinatorPhase, CoordinatorState, JobOrigin};
use crate::jobs::record::outcome::{Remedy, unknown_outcome};
use crate::jobs::tables::Tables;

/// What a coordinator knows of the commit of its job.
#[derive(Default)]
pub(super) struct Settlement {
    /// The attempts at the committing task, but for those that have reported that they made no commit.
    attempts: BTreeSet<OutputId>,
    /// Whether the planner may have changed a table.
    pub(super) planner_wrote: Arc<AtomicBool>,
    /// The failure about which the log is asked.
    cause: Option<Error>,
}

impl Settlement {
    pub(super) fn has_begun(&self) -> bool {
        self.cause.is_some()
    }

    pub(super) fn has_attempts(&self) -> bool {
        !self.attempts.is_empty()
    }

    pub(super) fn attempt_ended(&mut self, output: OutputId, outcome: &AttemptOutcome) {
        let is_early = |error: &Error| matches!(error, Error::Busy { .. } | Error::OutputLost { .. });
        let made_none = outcome.result.as_ref().is_err_and(|error| is_refusal(error) || is_early(error));
        if made_none || !outcome.has_reached {
            self.attempts.remove(&output);
        }
    }

    /// Only the error of the first try tells about all that the planner has done.
    pub(super) fn planning_failed(&mut self, error: &Error, is_first_try: bool) {
        if error.is_in_doubt() {
            self.planner_wrote.store(true, SeqCst);
        } else if is_first_try && is_refusal(error) {
            self.planner_wrote.store(false, SeqCst);
        }
    }
}

/// Whether the engine says by this error that it has changed nothing.
fn is_refusal(error: &Error) -> bool {
    error.class() == ErrorClass::User && !error.is_in_doubt() && *error != Error::Cancelled
}

impl CoordinatorState {
    pub(super) fn attempt_begins(&mut self, output: OutputId) {
        // Programs without a stage behind them name their output as they go.
        let has_commit = self.stages.len() > 1 || !matches!(*self.work, JobWork::Program(_));
        let is_last = output.task.stage.0 as usize + 1 == self.stages.len();
        if has_commit && is_last && output.task.partition == 0 {
            self.settlement.attempts.insert(output);
        }
    }

    /// The statement is all that the job writes, so its refusal rules the write out.
    pub(super) fn statement_failed(&mut self, error: Error) -> Vec<Action> {
        if !is_refusal(&error) {
            return vec![Action::Failed(error)];
        }
        self.end_with(error.for_users());
        Vec::new()
    }

    /// Whether the job is a client's write.
    pub(super) fn is_write(&self) -> bool {
        !matches!(self.origin, JobOrigin::Subquery { .. }) && self.jobs.is_write(&self.work)
    }

    /// Whether the write may be made, now or later, although its job fails with `error`.
    pub(super) fn may_have_written(&self, error: &Error) -> bool {
        // All attempts judge a table's log alike, so a conflict rules out each of them.
        let is_ruled_out = matches!(error, Error::Conflict { .. }) && !error.is_in_doubt();
        // An earlier coordinator may be alive, and beyond reach.
        let is_inherited = self.record.epoch > 0 && !matches!(*self.work, JobWork::Program(_));
        let is_open = self.settlement.has_attempts() || self.settlement.planner_wrote.load(SeqCst) || is_inherited;
        (error.is_unknown_outcome() || self.settlement.has_begun() || is_open && !is_ruled_out) && self.is_write()
    }

    /// Stops the job's tasks, and asks the log.
    pub(super) fn settle(&mut self, cause: Error) {
        if let Some(first) = self.settlement.cause.clone() {
            return self.end_unknown(&first, Remedy::Repeat);
        }
        if !self.record.is_durable {
            return self.end_unknown(&cause, Remedy::Look);
        }
        self.settlement.cause = Some(cause);
        self.drop_plan();
        self.phase = CoordinatorPhase::Planning(None);
        if let Some((_, since)) = &mut self.interruption {
            *since = self.jobs.ports.clock.now();
        }
        let (jobs, work, tables) = (self.jobs.clone(), self.work.clone(), self.tables(true));
        let since_ms = self.record.first_run().submitted_ms;
        self.begin_step("settle", async move {
            CoordinatorMsg::Settled(jobs.records.find_commit(&work, since_ms, tables.clone()).await, tables)
        });
    }

    pub(super) fn settled(&mut self, search: Result<CommitSearch>, tables: Arc<Tables>) -> Vec<Action> {
        let Some(cause) = self.settlement.cause.clone() else { return Vec::new() };
        match search {
            Ok(CommitSearch::Found(plan)) => return self.planned(Ok((Arc::new(plan), tables))),
            // An attempt that is under way somewhere may still commit.
            Ok(CommitSearch::Absent) | Err(_) => self.end_unknown(&cause, Remedy::Repeat),
            Ok(_) => self.end_unknown(&cause, Remedy::Look),
        }
        Vec::new()
    }

    fn end_unknown(&mut self, cause: &Error, remedy: Remedy) {
        self.end_with(unknown_outcome(cause, remedy, &self.record.options));
    }
}
