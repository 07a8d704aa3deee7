//! Remembers when each table was last compacted and cleaned up.

use std::collections::HashMap;

use parking_lot::{Mutex, MutexGuard};
use shoal_delta::Snapshot;

/// The times that an engine remembers. Beyond that it forgets all.
pub(crate) const TIMES_MAX: usize = 10_000;

#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub(crate) enum Task {
    Compaction,
    Vacuum,
    LogCleanup,
}

/// When each task last ran for a table, by its id; for compaction, when it last failed.
#[derive(Default)]
pub(crate) struct UpkeepTimes(Mutex<HashMap<(String, Task), u64>>);

impl UpkeepTimes {
    /// If a task is due, notes that it runs, and returns when it last did.
    ///
    /// A process may live for one statement. If it knows of no run, the first write of each period does the work.
    pub(crate) fn claim(&self, table: &Snapshot, task: Task, every_ms: u64, now_ms: u64) -> Option<u64> {
        let period_start_ms = || {
            let committed_ms = table.timestamp_ms.unsigned_abs();
            committed_ms - committed_ms % every_ms.max(1)
        };
        let mut times = self.lock();
        let last_ms = times.entry((table.metadata.id.clone(), task)).or_insert_with(period_start_ms);
        (now_ms.abs_diff(*last_ms) >= every_ms).then(|| std::mem::replace(last_ms, now_ms))
    }

    pub(crate) fn get(&self, table: &Snapshot, task: Task) -> Option<u64> {
        self.lock().get(&(table.metadata.id.clone(), task)).copied()
    }

    pub(crate) fn set(&self, table: &Snapshot, task: Task, at_ms: u64) {
        self.lock().insert((table.metadata.id.clone(), task), at_ms);
    }

    fn lock(&self) -> MutexGuard<'_, HashMap<(String, Task), u64>> {
        let mut times = self.0.lock();
        if times.len() > TIMES_MAX {
            times.clear();
        }
        times
    }
}
