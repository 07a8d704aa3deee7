//! Plans each statement on a thread of its own.
//!
//! Planning computes for long stretches without yielding. On a shared worker, a costly statement would hold up the
//! tasks and the planning of other queries. With a thread each, the operating system shares the cores among them.
//! Long statements take turns, because their syntax trees and plans are far larger than their text.

use std::future::Future;
use std::pin::pin;
use std::sync::Arc;

use futures::future::{BoxFuture, Either, FutureExt, OptionFuture, Shared, select};
use shoal_arrow::cancellation::{Cancellation, cancellable};
use shoal_types::{Error, Result};
use tokio::runtime::{Builder, Handle, Runtime};
use tokio::sync::{Semaphore, oneshot};

/// More statements wait for a thread. Threads start on demand, and end when they are idle.
const THREADS_MAX: usize = 512;

/// The memory of planning, as a multiple of the statement's length. This is that of a long `VALUES` list.
const PLANNED_BYTES_PER_BYTE: u64 = 300;

/// A statement up to this length never waits for others.
const SHORT_BYTES_MAX: usize = 8 << 10;

pub(super) struct PlanningThreads {
    /// A permit for each byte of the long statements that may be planned together.
    text_bytes: Arc<Semaphore>,
    text_bytes_max: u32,
    /// Only its pool of blocking threads is used.
    pool: Runtime,
    /// The runtime that drives the timers and sockets of planning, and runs what it spawns.
    tasks: Handle,
    /// Dropping it ends `stopped`.
    _running: oneshot::Sender<()>,
    stopped: Shared<oneshot::Receiver<()>>,
}

impl PlanningThreads {
    /// Long statements take about `memory_bytes` together. One that needs more is planned alone.
    pub(super) fn new(mut pool: Builder, tasks: Handle, memory_bytes: u64) -> std::io::Result<Self> {
        let (running, stopped) = oneshot::channel();
        let text_bytes_max = (memory_bytes / PLANNED_BYTES_PER_BYTE).clamp(1, 1 << 28) as u32;
        Ok(Self {
            text_bytes: Arc::new(Semaphore::new(text_bytes_max as usize)),
            text_bytes_max,
            pool: pool.max_blocking_threads(THREADS_MAX).build()?,
            tasks,
            _running: running,
            stopped: stopped.shared(),
        })
    }

    /// Returns `work`, preceded by a wait until there is memory to plan a statement of `text_bytes`.
    pub(super) fn in_turn<F: Future>(&self, text_bytes: usize, work: F) -> impl Future<Output = F::Output> + use<F> {
        let permits = text_bytes.min(self.text_bytes_max as usize) as u32;
        let turn = (text_bytes > SHORT_BYTES_MAX).then(|| Arc::clone(&self.text_bytes).acquire_many_owned(permits));
        async move {
            let _turn = OptionFuture::from(turn).await;
            work.await
        }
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
