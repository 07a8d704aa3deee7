//! A thread for each running function, so that none delays the peer and none keeps the process from ending.

use std::sync::Arc;
use std::thread;

use futures::future::{self, BoxFuture, FutureExt};
use shoal_runtime::WAITERS_PER_SLOT;
use shoal_tasks::TaskThreads;
use shoal_types::{Error, PeerId, Result};
use tokio::sync::Semaphore;

use crate::task_mesh::{LINK, MeshLink};

/// The stack of a function, in bytes: that of a program's first thread.
const STACK_BYTES: usize = 8 << 20;

/// The most threads of cancelled functions that may still run. With more, the peer is busy until some return.
const CANCELLED_THREADS_MAX: usize = 64;

const RETRY_AFTER_MS: u64 = 1_000;

pub(crate) struct SystemThreads {
    peer: PeerId,
    room: Arc<Semaphore>,
    link: MeshLink,
}

impl SystemThreads {
    pub(crate) fn new(peer: PeerId, slots: u32, link: MeshLink) -> Self {
        // A peer runs short tasks beside those that fill its slots, and those that wait.
        let threads = (2 + WAITERS_PER_SLOT) * slots as usize + CANCELLED_THREADS_MAX;
        Self { peer, room: Arc::new(Semaphore::new(threads)), link }
    }
}

impl TaskThreads for SystemThreads {
    fn start(&self, work: Box<dyn FnOnce() + Send>) -> BoxFuture<'static, Result<()>> {
        let started = self.room.clone().try_acquire_owned().ok().and_then(|permit| {
            let thread = thread::Builder::new().name("shoal-task".into()).stack_size(STACK_BYTES);
            let link = self.link.clone();
            let run = move || {
                LINK.set(Some(link));
                work();
                drop(permit);
            };
            thread.spawn(run).inspect_err(|error| tracing::warn!(%error, "could not start a thread for a task")).ok()
        });
        future::ready(started.map(drop).ok_or(Error::Busy { peer: self.peer, retry_after_ms: RETRY_AFTER_MS })).boxed()
    }
}
