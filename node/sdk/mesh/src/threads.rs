//! A thread for each running function, so that none delays the peer and none keeps the process from ending.

use std::collections::VecDeque;
use std::sync::Arc;
use std::task::{Context, Wake, Waker};
use std::thread::{self, Thread};
use std::time::Duration;

use futures::future::{self, BoxFuture, FutureExt};
use parking_lot::{Condvar, Mutex};
use shoal_runtime::WAITERS_PER_SLOT;
use shoal_tasks::TaskThreads;
use shoal_types::{Error, PeerId, Result};
use tokio::runtime::Handle;
use tokio::sync::Semaphore;

/// The stack of a function, in bytes: that of a program's first thread.
const STACK_BYTES: usize = 8 << 20;

/// The most threads of cancelled functions that may still run. With more, the peer is busy until some return.
const CANCELLED_THREADS_MAX: usize = 64;

const RETRY_AFTER_MS: u64 = 1_000;

/// How long a surplus thread waits for the next function. Starting one takes longer than an empty task.
const IDLE_TIME_MAX: Duration = Duration::from_secs(1);

type Work = Box<dyn FnOnce() + Send>;

pub struct SystemThreads {
    peer: PeerId,
    room: Arc<Semaphore>,
    runtime: Handle,
    idle: Arc<IdleThreads>,
}

impl SystemThreads {
    pub fn new(peer: PeerId, slots: u32) -> Self {
        // A peer runs short tasks beside those that fill its slots, and those that wait.
        let threads = (2 + WAITERS_PER_SLOT) * slots as usize + CANCELLED_THREADS_MAX;
        let idle = Arc::<IdleThreads>::default();
        idle.keep(slots as usize);
        Self { peer, room: Arc::new(Semaphore::new(threads)), runtime: Handle::current(), idle }
    }
}

impl Drop for SystemThreads {
    fn drop(&mut self) {
        self.idle.keep(0);
    }
}

impl TaskThreads for SystemThreads {
    fn start(&self, work: Work) -> BoxFuture<'static, Result<()>> {
        let started = self.room.clone().try_acquire_owned().ok().and_then(|permit| {
            let run = move || {
                work();
                drop(permit);
            };
            let started = self.idle.run(Box::new(run));
            started.inspect_err(|error| tracing::warn!(%error, "could not start a thread for a task")).ok()
        });
        future::ready(started.ok_or(Error::Busy { peer: self.peer, retry_after_ms: RETRY_AFTER_MS })).boxed()
    }

    /// Polls the work itself, because the executors of tokio and futures panic inside one that the function has started.
    fn block_on(&self, work: BoxFuture<'static, ()>) {
        let _entered = self.runtime.enter();
        let waker = Waker::from(Arc::new(Unpark(thread::current())));
        let mut work = tokio::task::coop::unconstrained(work);
        while work.poll_unpin(&mut Context::from_waker(&waker)).is_pending() {
            thread::park();
        }
    }

    fn enter_runtime(&self, poll: &mut dyn FnMut()) {
        let _entered = self.runtime.enter();
        poll();
    }
}

struct Unpark(Thread);

impl Wake for Unpark {
    fn wake(self: Arc<Self>) {
        self.0.unpark();
    }
}

/// The threads whose function has returned.
#[derive(Default)]
struct IdleThreads {
    waiting: Mutex<Waiting>,
    has_work: Condvar,
}

#[derive(Default)]
struct Waiting {
    threads: usize,
    /// The work that they are about to take, at most one item for each.
    work: VecDeque<Work>,
    /// This many threads wait without a time limit, which preserves their thread-local values.
    threads_kept: usize,
}

impl IdleThreads {
    fn keep(&self, threads: usize) {
        self.waiting.lock().threads_kept = threads;
    }

    /// Starts the work at once: on an idle thread, or else on a new one.
    fn run(self: &Arc<Self>, work: Work) -> std::io::Result<()> {
        let mut waiting = self.waiting.lock();
        if waiting.threads > waiting.work.len() {
            waiting.work.push_back(work);
            drop(waiting);
            self.has_work.notify_one();
            return Ok(());
        }
        drop(waiting);
        let idle = self.clone();
        let serve = move || std::iter::once(work).chain(std::iter::from_fn(|| idle.next())).for_each(|work| work());
        thread::Builder::new().name("shoal-task".into()).stack_size(STACK_BYTES).spawn(serve).map(drop)
    }

    fn next(&self) -> Option<Work> {
        let mut waiting = self.waiting.lock();
        waiting.threads += 1;
        loop {
            self.has_work.wait_while_for(&mut waiting, |waiting| waiting.work.is_empty(), IDLE_TIME_MAX);
            if !waiting.work.is_empty() || waiting.threads > waiting.threads_kept {
                break;
            }
        }
        waiting.threads -= 1;
        waiting.work.pop_front()
    }
}

#[cfg(test)]
mod tests {
    use std::collections::HashSet;
    use std::sync::{Barrier, mpsc};

    use super::*;

    #[test]
    fn functions_that_run_together_have_a_thread_each_and_later_ones_reuse_these() {
        let (idle, (tell, threads)) = (Arc::<IdleThreads>::default(), mpsc::channel());
        for _ in 0..50 {
            let together = Arc::new(Barrier::new(4));
            for (together, tell) in std::iter::repeat_n((together.clone(), tell.clone()), 3) {
                let work = move || {
                    tell.send(thread::current().id()).unwrap();
                    together.wait();
                };
                idle.run(Box::new(work)).unwrap();
            }
            together.wait();
        }
        let count = threads.try_iter().collect::<HashSet<_>>().len();
        assert!((3..75).contains(&count), "{count} threads for 150 functions");
    }
}
