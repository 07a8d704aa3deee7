//! Tells a running function that nobody waits for its result any more.

use std::cell::RefCell;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering::Relaxed};
use std::task::Poll;

use futures::task::AtomicWaker;
use shoal_types::{Error, Result};

thread_local! {
    /// Whether this thread's task is cancelled, and its depth.
    static CURRENT: RefCell<Option<(Arc<Signal>, u8)>> = const { RefCell::new(None) };
}

/// Whether the task that runs on this thread was cancelled, or another attempt at it has won.
///
/// A thread cannot be stopped from outside, so a function that runs for long should ask now and then, and return
/// anything if so: its result is dropped. Outside a task it is `false`.
#[inline]
pub fn is_cancelled() -> bool {
    CURRENT.with_borrow(|task| task.as_ref().is_some_and(|(signal, _)| signal.is_cancelled.load(Relaxed)))
}

/// The number of tasks that wait for the one on this thread. Outside a task it is `None`.
pub fn task_depth() -> Option<u8> {
    CURRENT.with_borrow(|task| task.as_ref().map(|(_, depth)| *depth))
}

pub(crate) fn check_cancelled() -> Result<()> {
    if is_cancelled() { Err(Error::Cancelled) } else { Ok(()) }
}

/// A future that is ready once the task of the calling thread is cancelled. Any thread may poll it.
pub(crate) fn cancelled() -> impl Future<Output = ()> + Send + Unpin {
    let signal = CURRENT.with_borrow(|task| task.as_ref().map(|(signal, _)| signal.clone()));
    std::future::poll_fn(move |context| {
        let Some(signal) = &signal else { return Poll::Pending };
        signal.waiter.register(context.waker());
        if signal.is_cancelled.load(Relaxed) { Poll::Ready(()) } else { Poll::Pending }
    })
}

#[derive(Default)]
struct Signal {
    is_cancelled: AtomicBool,
    /// A task has one thread, so it waits for one thing at a time.
    waiter: AtomicWaker,
}

/// Cancels a task when it is dropped.
#[derive(Default)]
pub(crate) struct CancelOnDrop(Arc<Signal>);

impl CancelOnDrop {
    /// Wraps work so that [`is_cancelled`] answers for this task. The work must not unwind.
    pub(crate) fn watch<T, F: FnOnce() -> T>(&self, depth: u8, work: F) -> impl FnOnce() -> T + use<T, F> {
        let signal = self.0.clone();
        move || {
            let outer = CURRENT.replace(Some((signal, depth)));
            let value = work();
            CURRENT.set(outer);
            value
        }
    }
}

impl Drop for CancelOnDrop {
    fn drop(&mut self) {
        self.0.is_cancelled.store(true, Relaxed);
        self.0.waiter.wake();
    }
}
