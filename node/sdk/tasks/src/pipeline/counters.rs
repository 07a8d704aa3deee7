//! Counts events in a pipeline. A task's counts travel with its result, so only its accepted attempt adds to a sum.

use std::cell::RefCell;
use std::collections::BTreeMap;

use crate::Sources;

/// A job's report has room for these, and for those of diverted records.
const COUNTERS_MAX: usize = 200;
const NAME_BYTES_MAX: usize = 200;

thread_local! {
    /// The counts of the task on this thread.
    static COUNTS: RefCell<Vec<u64>> = const { RefCell::new(Vec::new()) };
}

/// The sums of a pipeline's counters, by name.
pub type Counters = BTreeMap<String, u64>;

/// Counts events in the closures of a pipeline. Retries, races and the sampling of a sort add nothing to its sum.
#[derive(Debug, Clone, Copy)]
pub struct Counter(usize);

impl Sources {
    /// Declares a counter of this job. Equal names are one counter.
    ///
    /// # Panics
    /// If there are more than 200 counters, or the name has more than 200 bytes. The panic fails the job.
    #[track_caller]
    pub fn counter(&self, name: &str) -> Counter {
        let mut names = self.counters.lock();
        let position = names.iter().position(|known| known == name).unwrap_or(names.len());
        assert!(position < COUNTERS_MAX, "a pipeline has at most {COUNTERS_MAX} counters");
        assert!(name.len() <= NAME_BYTES_MAX, "the name of a counter has at most {NAME_BYTES_MAX} bytes");
        if position == names.len() {
            names.push(name.to_owned());
        }
        Counter(position)
    }
}

impl Counter {
    /// # Panics
    /// Outside the closures of the pipeline, and on a thread that a closure has started. The count would be lost.
    #[inline]
    #[track_caller]
    pub fn add(self, amount: u64) {
        let added =
            COUNTS.with_borrow_mut(|all| all.get_mut(self.0).map(|count| *count = count.saturating_add(amount)));
        assert!(added.is_some(), "a counter counts only in the closures of its pipeline, on their own thread");
    }

    /// Adds one.
    #[inline]
    #[track_caller]
    pub fn increment(self) {
        self.add(1);
    }
}

/// Runs a task with so many counters, and returns their counts. The work must not unwind.
pub(crate) fn count_during<T>(counters: usize, work: impl FnOnce() -> T) -> (T, Vec<u64>) {
    COUNTS.set(vec![0; counters]);
    (work(), COUNTS.take())
}
