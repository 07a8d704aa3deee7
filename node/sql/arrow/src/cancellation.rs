//! Stops work that nobody waits for.
//!
//! A future can be dropped only where it yields, and planner rules and functions never do. So they call
//! [`check_cancelled`] between their steps. The flag belongs to the thread while it polls the work, since DataFusion
//! passes rules and functions nothing that belongs to a query.

use std::any::Any;
use std::cell::RefCell;
use std::future::{Future, poll_fn};
use std::pin::pin;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use datafusion::common::Result as DfResult;
use datafusion::common::runtime::{JoinSetTracer, set_join_set_tracer};
use futures::future::{BoxFuture, FutureExt};
use shoal_types::Error;

use crate::error::external;

thread_local! {
    static CURRENT: RefCell<Option<Cancellation>> = const { RefCell::new(None) };
}

/// A flag that is set when a task or the planning of a statement is cancelled.
#[derive(Debug, Clone, Default)]
pub struct Cancellation(Arc<AtomicBool>);

/// Sets a [`Cancellation`] when it is dropped.
#[derive(Debug)]
pub struct CancelOnDrop(Cancellation);

impl Cancellation {
    /// Returns a guard that cancels the work when it is dropped.
    pub fn cancel_on_drop(&self) -> CancelOnDrop {
        CancelOnDrop(self.clone())
    }

    pub fn is_cancelled(&self) -> bool {
        self.0.load(Ordering::Relaxed)
    }
}

impl Drop for CancelOnDrop {
    fn drop(&mut self) {
        self.0.0.store(true, Ordering::Relaxed);
    }
}

/// Runs `work` so that [`check_cancelled`] fails in it once `cancellation` is set.
pub async fn cancellable<F: Future>(cancellation: Cancellation, work: F) -> F::Output {
    let mut work = pin!(work);
    poll_fn(|cx| {
        let _outer = RestoreOnDrop(CURRENT.replace(Some(cancellation.clone())));
        work.as_mut().poll(cx)
    })
    .await
}

/// Fails if the work on this thread is cancelled. It takes about a nanosecond.
#[inline]
pub fn check_cancelled() -> DfResult<()> {
    let is_cancelled = CURRENT.with_borrow(|current| current.as_ref().is_some_and(Cancellation::is_cancelled));
    if is_cancelled { Err(external(Error::Cancelled)) } else { Ok(()) }
}

/// Passes the flag of cancellable work on to the tasks that DataFusion's operators spawn for it.
pub fn cancel_spawned_tasks() {
    // It is set once for a process.
    let _ = set_join_set_tracer(&InheritCancellation);
}

struct RestoreOnDrop(Option<Cancellation>);

impl Drop for RestoreOnDrop {
    fn drop(&mut self) {
        CURRENT.set(self.0.take());
    }
}

struct InheritCancellation;

type Output = Box<dyn Any + Send>;

impl JoinSetTracer for InheritCancellation {
    fn trace_future(&self, work: BoxFuture<'static, Output>) -> BoxFuture<'static, Output> {
        match CURRENT.with_borrow(Option::clone) {
            Some(cancellation) => cancellable(cancellation, work).boxed(),
            None => work,
        }
    }

    fn trace_block(&self, work: Box<dyn FnOnce() -> Output + Send>) -> Box<dyn FnOnce() -> Output + Send> {
        work
    }
}
