//! A task that waits for jobs of its own lends its slot meanwhile, so that those can run.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex};

use shoal_cluster::common::lock;
use shoal_types::{Error, RequestId, Result};

use crate::jobs::Jobs;
use crate::jobs::worker::WorkerMsg;

/// The processes that may wait at one peer, for each of its slots. Each keeps its memory.
const WAITERS_PER_SLOT: usize = 32;

/// For each waiting process, the number of its jobs.
#[derive(Default)]
pub(super) struct Waiters(Mutex<BTreeMap<RequestId, usize>>);

/// Held by a job for which a process waits.
pub(super) struct SlotLoan(Arc<Jobs>, RequestId);

impl Jobs {
    pub(crate) fn check_room_to_wait(&self, waiter: RequestId) -> Result<()> {
        let (waiters, most) = (lock(&self.waiters.0), WAITERS_PER_SLOT * self.slots());
        if waiters.len() < most || waiters.contains_key(&waiter) {
            return Ok(());
        }
        let what = format!("{most} calls wait for calls of their own at one peer, which takes no more");
        Err(Error::invalid(what, "nest less deeply: compute small cases in place"))
    }

    pub(super) fn lend_slot(self: &Arc<Self>, waiter: RequestId) -> SlotLoan {
        *lock(&self.waiters.0).entry(waiter).or_default() += 1;
        self.actor.cast(WorkerMsg::LoansChanged);
        SlotLoan(self.clone(), waiter)
    }

    pub(super) fn lent_slots(&self) -> usize {
        lock(&self.waiters.0).len()
    }
}

impl Drop for SlotLoan {
    fn drop(&mut self) {
        lock(&self.0.waiters.0).retain(|waiter, jobs| {
            *jobs -= usize::from(*waiter == self.1);
            *jobs > 0
        });
        self.0.actor.cast(WorkerMsg::LoansChanged);
    }
}
