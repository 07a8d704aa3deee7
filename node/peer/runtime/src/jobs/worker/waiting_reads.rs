//! A task that waits for bytes of a remote file lends its slot, so that another one computes or asks meanwhile.

use std::sync::atomic::Ordering::Relaxed;
use std::sync::{Arc, Weak};

use futures::FutureExt;
use parking_lot::Mutex;

use crate::jobs::worker::{TaskRunner, WorkerMsg};

/// The reads of one task. They share one loan, which ends with the last of them.
pub(crate) struct WaitingReads {
    runner: Arc<TaskRunner>,
    loan: Mutex<Weak<ReadLoan>>,
}

struct ReadLoan(Arc<TaskRunner>);

impl WaitingReads {
    pub(crate) fn new(runner: &Arc<TaskRunner>) -> Self {
        Self { runner: runner.clone(), loan: Mutex::default() }
    }

    /// Awaits a read. One that the cache answers lends nothing.
    pub(crate) async fn wait_for<T>(&self, read: impl Future<Output = T>) -> T {
        let mut read = std::pin::pin!(read);
        if let Some(cached) = read.as_mut().now_or_never() {
            return cached;
        }
        let _loan = self.lend_slot();
        read.await
    }

    fn lend_slot(&self) -> Arc<ReadLoan> {
        let mut shared = self.loan.lock();
        shared.upgrade().unwrap_or_else(|| {
            self.runner.tasks_awaiting_reads.fetch_add(1, Relaxed);
            self.runner.actor.cast(WorkerMsg::LoansChanged);
            let loan = Arc::new(ReadLoan(self.runner.clone()));
            *shared = Arc::downgrade(&loan);
            loan
        })
    }
}

impl Drop for ReadLoan {
    fn drop(&mut self) {
        self.0.tasks_awaiting_reads.fetch_sub(1, Relaxed);
        self.0.actor.cast(WorkerMsg::LoansChanged);
    }
}

impl TaskRunner {
    /// The slots that any job may use meanwhile. Each is lent only once, since every task holds what it reads ahead.
    pub(crate) fn slots_awaiting_reads(&self) -> usize {
        self.tasks_awaiting_reads.load(Relaxed).min(self.slots())
    }
}
