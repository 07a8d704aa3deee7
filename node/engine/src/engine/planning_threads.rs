//! Plans each statement on a thread of its own.
//!
//! Planning computes for long stretches without yielding. On a shared worker, a costly statement would hold up the
//! tasks and the planning of other queries. With a thread each, the operating system shares the cores among them.

use std::future::Future;
use std::pin::pin;

use futures::future::{BoxFuture, Either, FutureExt, Shared, select};
use shoal_arrow::cancellation::{Cancellation, cancellable};
use shoal_types::{Error, Result};
use tokio::runtime::{Builder, Handle, Runtime};
use tokio::sync::oneshot;

/// More statements wait for a thread. Threads start on demand, and end after ten idle seconds.
const THREADS_MAX: usize = 512;

pub(super) struct PlanningThreads {
    /// Only its pool of blocking threads is used.
    pool: Runtime,
    /// The runtime that drives the timers and sockets of planning, and runs what it spawns.
    tasks: Handle,
    /// Dropping it ends `stopped`.
    _running: oneshot::Sender<()>,
    stopped: Shared<oneshot::Receiver<()>>,
}

impl PlanningThreads {
    pub(super) fn new(mut pool: Builder, tasks: Handle) -> std::io::Result<Self> {
        let (running, stopped) = oneshot::channel();
        Ok(Self {
            pool: pool.max_blocking_threads(THREADS_MAX).build()?,
            tasks,
            _running: running,
            stopped: stopped.shared(),
        })
    }

    /// Starts `work`. Dropping the returned future ends it, at an await or at a check for cancellation.
    pub(super) fn spawn<T: Send + 'static>(
        &self,
        work: impl Future<Output = Result<T>> + Send + 'static,
    ) -> BoxFuture<'static, Result<T>> {
        let (cancellation, (awaited, abandoned)) = (Cancellation::default(), oneshot::channel::<()>());
        let guards = (cancellation.cancel_on_drop(), awaited);
        let (tasks, ended, work) = (self.tasks.clone(), select(abandoned, self.stopped.clone()), work.boxed());
        // The work is dropped inside the runtime too, since that may spawn tasks.
        let until_ended = async move {
            match select(ended, pin!(cancellable(cancellation, work))).await {
                Either::Left(_) => Err(Error::Cancelled),
                Either::Right((result, _)) => result,
            }
        };
        let running = self.pool.spawn_blocking(move || tasks.block_on(until_ended));
        async move {
            let _guards = guards;
            running.await.unwrap_or_else(|error| Err(super::join_error(&error)))
        }
        .boxed()
    }

    /// Ends all planning at its next await, without waiting for it.
    pub(super) fn stop(self) {
        self.pool.shutdown_background();
    }
}
