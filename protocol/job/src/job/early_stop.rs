//! Ends a stage once its first tasks have given the rows that its reader takes.
//!
//! ```text
//!   partitions   0 1 2 │ 3 4 5 6 7 8 │ 9 10 11 …
//!                done  │ may run     │ wait
//! ```
//!
//! The tasks that remain, and whether the job fails, depend on the input alone.

use std::time::Duration;

use shoal_types::{Error, ErrorClass};

use super::{Action, Job, Place};
use crate::task::TaskState;

/// So many tasks for each slot may run behind the first unfinished one, or as many as have finished before it.
const TASKS_AHEAD_PER_SLOT: usize = 2;

/// How far the search for a stage's first rows is.
#[derive(Debug, Clone, Copy)]
pub(crate) struct RowSearch {
    rows_missing: u64,
    /// The tasks before this one have finished.
    next: usize,
}

impl RowSearch {
    pub(crate) fn new(rows: u64) -> Self {
        Self { rows_missing: rows, next: 0 }
    }
}

impl Job {
    /// Drops the tasks behind those that have given enough rows, and holds back those that are far ahead.
    pub(super) fn stop_stages_early(&mut self, actions: &mut Vec<Action>) {
        for at in 0..self.stages.len() {
            let Some(mut search) = self.stages[at].search.take() else { continue };
            let tasks = &self.stages[at].tasks;
            while (search.rows_missing > 0 || search.next == 0)
                && let Some(output) = tasks.get(search.next).and_then(|task| task.fingerprint)
            {
                search =
                    RowSearch { rows_missing: search.rows_missing.saturating_sub(output.rows), next: search.next + 1 };
            }
            match tasks.get(search.next).map(|task| task.state.clone()) {
                None => self.stages[at].hold_from(usize::MAX),
                Some(_) if search.rows_missing == 0 && search.next > 0 => {
                    self.drop_tasks_from((at, search.next), actions)
                }
                Some(TaskState::Delayed { until: Duration::MAX, cause }) => return self.give_up(cause, actions),
                Some(_) => {
                    let slots: usize = self.workers.values().map(|worker| worker.slots as usize).sum();
                    self.stages[at].hold_from(search.next + search.next.max(TASKS_AHEAD_PER_SLOT * slots.max(1)));
                    self.stages[at].search = Some(search);
                }
            }
        }
    }

    /// Postpones the error of a task whose rows may not be needed. Returns whether it did.
    pub(super) fn postpone_failure(&mut self, place: Place, error: &Error, actions: &mut Vec<Action>) -> bool {
        let is_postponed = error.class() == ErrorClass::User
            && self.stages[place.0].search.is_some_and(|search| place.1 > search.next);
        if is_postponed {
            let before = self.set_state(place, TaskState::Delayed { until: Duration::MAX, cause: error.clone() });
            actions.extend(before.attempts().map(|attempt| self.abort(place, attempt)));
        }
        is_postponed
    }

    fn drop_tasks_from(&mut self, (at, first): Place, actions: &mut Vec<Action>) {
        for partition in self.stages[at].running.range(first..).copied().collect::<Vec<_>>() {
            let before = self.set_state((at, partition), TaskState::Pending);
            actions.extend(before.attempts().map(|attempt| self.abort((at, partition), attempt)));
        }
        self.deaths.iter_mut().for_each(|places| places.retain(|place| place.0 != at || place.1 < first));
        let stage = &mut self.stages[at];
        stage.keep_first(first);
        stage.planned = first;
        stage.hold_from(usize::MAX);
    }
}
