//! A task that waits for jobs of its own lends its slot meanwhile, so that those can run.
//!
//! Only jobs with at least their priority get it. Deeper jobs have a higher one, so the deepest always finds a slot,
//! and each level has no more tasks at a peer than that has slots.

use std::collections::BTreeMap;
use std::sync::Arc;

use parking_lot::Mutex;
use shoal_types::{Error, RequestId, Result};

use crate::jobs::worker::{TaskRunner, WorkerMsg};

/// The processes that may wait at one peer, for each of its slots. Each keeps its memory.
pub const WAITERS_PER_SLOT: usize = 32;

/// For each waiting process, the priorities of its jobs.
#[derive(Default)]
pub(crate) struct Waiters(Mutex<BTreeMap<RequestId, Vec<i32>>>);

/// Held by a job for which a process waits.
pub(crate) struct SlotLoan {
    runner: Arc<TaskRunner>,
    waiter: RequestId,
    priority: i32,
}

impl Waiters {
    pub(crate) fn count(&self) -> usize {
        self.0.lock().len()
    }
}

impl TaskRunner {
    pub(crate) fn check_room_to_wait(&self, waiter: RequestId) -> Result<()> {
        let (waiters, most) = (self.waiters.0.lock(), WAITERS_PER_SLOT * self.slots());
        if waiters.len() < most || waiters.contains_key(&waiter) {
            return Ok(());
        }
        let what = format!("{most} calls wait for calls of their own at one peer, which takes no more");
        Err(Error::invalid(what, "nest less deeply: compute small cases in place"))
    }

    pub(crate) fn lend_slot(self: &Arc<Self>, waiter: RequestId, priority: i32) -> SlotLoan {
        self.waiters.0.lock().entry(waiter).or_default().push(priority);
        self.actor.cast(WorkerMsg::LoansChanged);
        SlotLoan { runner: self.clone(), waiter, priority }
    }

    /// For each lent slot, the least priority that may use it.
    pub(crate) fn lent_slots(&self) -> Vec<i32> {
        let mut lent = vec![i32::MIN; self.slots_awaiting_reads()];
        lent.extend(self.waiters.0.lock().values().filter_map(|priorities| priorities.iter().min()));
        lent
    }
}

impl Drop for SlotLoan {
    fn drop(&mut self) {
        self.runner.waiters.0.lock().retain(|waiter, priorities| {
            if let Some(at) = priorities.iter().position(|it| (*waiter, *it) == (self.waiter, self.priority)) {
                priorities.swap_remove(at);
            }
            !priorities.is_empty()
        });
        self.runner.actor.cast(WorkerMsg::LoansChanged);
    }
}
