//! Awaits the futures of several rows at once, on the task's own thread.

use std::fmt::Display;
use std::future::poll_fn;
use std::rc::Rc;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering::SeqCst};
use std::task::{Context, Poll, Wake, Waker};

use futures::StreamExt;
use futures::stream::FuturesOrdered;
use futures::task::AtomicWaker;
use shoal_types::Result;

use crate::pipeline::context::TaskContext;
use crate::{Dataset, Rows};

/// Tells a waiting task that one of its futures can go on.
#[derive(Default)]
struct Readiness {
    is_ready: AtomicBool,
    waiter: AtomicWaker,
}

impl<T: 'static> Dataset<T> {
    /// Like [`Dataset::map`], for an async function. Each task awaits up to `concurrency` rows at once, and keeps their order.
    ///
    /// The futures may use tokio, and need not be `Send`. `Submission::concurrency` limits the number of tasks.
    ///
    /// # Panics
    /// If `concurrency` is 0. The panic fails the job.
    #[track_caller]
    pub fn map_async<U: 'static>(
        self,
        concurrency: usize,
        map: impl AsyncFn(T) -> U + Send + Sync + 'static,
    ) -> Dataset<U> {
        assert!(concurrency > 0, "map_async needs a concurrency of 1 or more");
        self.then("map_async", (concurrency, map), |rows, function, task| {
            task.state.reads_ahead.set(true);
            let concurrency = function.0;
            let futures = rows.map(move |row| {
                let function = function.clone();
                async move { function.1(row).await }
            });
            Rows::checked(task, await_in_order(futures.fuse(), concurrency, task.clone()))
        })
    }

    /// Like [`Dataset::map_async`], for a function that can fail. An error fails the job with its message.
    #[track_caller]
    pub fn try_map_async<U: 'static, E: Display + 'static>(
        self,
        concurrency: usize,
        map: impl AsyncFn(T) -> Result<U, E> + Send + Sync + 'static,
    ) -> Dataset<U> {
        self.map_async(concurrency, map).try_map(|outcome| outcome)
    }
}

fn await_in_order<F: Future>(
    mut futures: impl Iterator<Item = F>,
    concurrency: usize,
    task: Rc<TaskContext>,
) -> impl Iterator<Item = Result<F::Output>> {
    let (mut running, readiness) = (FuturesOrdered::new(), Arc::<Readiness>::default());
    let waker = Waker::from(readiness.clone());
    std::iter::from_fn(move || {
        running.extend(futures.by_ref().take(concurrency - running.len()));
        loop {
            let mut polled = Poll::Pending;
            task.peer
                .config
                .threads
                .enter_runtime(&mut || polled = running.poll_next_unpin(&mut Context::from_waker(&waker)));
            if let Poll::Ready(output) = polled {
                return output.map(Ok);
            }
            let readiness = readiness.clone();
            if let Err(error) = task.wait(poll_fn(move |context| readiness.poll(context))) {
                return Some(Err(error));
            }
        }
    })
}

impl Readiness {
    fn poll(&self, context: &Context<'_>) -> Poll<Result<()>> {
        self.waiter.register(context.waker());
        if self.is_ready.swap(false, SeqCst) { Poll::Ready(Ok(())) } else { Poll::Pending }
    }
}

impl Wake for Readiness {
    fn wake(self: Arc<Self>) {
        self.is_ready.store(true, SeqCst);
        self.waiter.wake();
    }
}
