//! Tells a running function that nobody waits for its result any more.

use std::cell::RefCell;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering::Relaxed};

use shoal_types::{Error, Result};

thread_local! {
    /// Whether this thread's task is cancelled, and its depth.
    static CURRENT: RefCell<Option<(Arc<AtomicBool>, u8)>> = const { RefCell::new(None) };
}

/// Whether the task that runs on this thread was cancelled, or another attempt at it has won.
///
/// A thread cannot be stopped from outside, so a function that runs for long should ask now and then, and return
/// anything if so: its result is dropped. Outside a task it is `false`.
pub fn is_cancelled() -> bool {
    CURRENT.with_borrow(|task| task.as_ref().is_some_and(|(flag, _)| flag.load(Relaxed)))
}

/// The number of tasks that wait for the one on this thread. Outside a task it is `None`.
pub fn task_depth() -> Option<u8> {
    CURRENT.with_borrow(|task| task.as_ref().map(|(_, depth)| *depth))
}

pub(crate) fn check_cancelled() -> Result<()> {
    if is_cancelled() { Err(Error::Cancelled) } else { Ok(()) }
}

/// Cancels a task when it is dropped.
#[derive(Default)]
pub(crate) struct CancelOnDrop(Arc<AtomicBool>);

impl CancelOnDrop {
    /// Wraps work so that [`is_cancelled`] answers for this task. The work must not unwind.
    pub(crate) fn watch<T, F: FnOnce() -> T>(&self, depth: u8, work: F) -> impl FnOnce() -> T + use<T, F> {
        let flag = self.0.clone();
        move || {
            let outer = CURRENT.replace(Some((flag, depth)));
            let value = work();
            CURRENT.set(outer);
            value
        }
    }
}

impl Drop for CancelOnDrop {
    fn drop(&mut self) {
        self.0.store(true, Relaxed);
    }
}
