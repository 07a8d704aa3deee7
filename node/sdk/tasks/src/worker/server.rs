//! Answers the peer's calls inside a worker.

use std::cell::RefCell;
use std::future::poll_fn;
use std::io::Write;
use std::pin::pin;
use std::sync::Arc;
use std::time::Duration;

use futures::future::{self, BoxFuture};
use shoal_types::Result;

use super::client::ProxyIo;
use super::{Call, Channel, PeerClient};
use crate::compute::shipped::{run_received_task, send_output};
use crate::{TaskCompute, TaskComputeConfig, TaskThreads};

/// How long a finished task waits for another task to unlock the standard output.
const FLUSH_TIME_MAX: Duration = Duration::from_millis(500);

thread_local! {
    /// The channel of the call that this thread is polling.
    static POLLED_CALL: RefCell<Option<Arc<Channel>>> = const { RefCell::new(None) };
}

/// Keeps a call's channel open while one of its threads runs, so that the peer sees when a cancelled call has stopped.
pub struct CountedThreads<T>(pub T);

impl<T: TaskThreads> TaskThreads for CountedThreads<T> {
    fn start(&self, work: Box<dyn FnOnce() + Send>) -> BoxFuture<'static, Result<()>> {
        let channel = POLLED_CALL.with_borrow(Clone::clone);
        self.0.start(Box::new(move || {
            work();
            drop(channel);
        }))
    }

    fn block_on(&self, work: BoxFuture<'static, ()>) {
        self.0.block_on(work);
    }

    fn enter_runtime(&self, poll: &mut dyn FnMut()) {
        self.0.enter_runtime(poll);
    }
}

/// Answers one [`Call`]. The threads of `compute` must be [`CountedThreads`].
pub async fn answer_call(compute: TaskCompute, peer: PeerClient, channel: Channel) {
    let channel = Arc::new(channel);
    let mut answer = pin!(channel.answer_with(dispatch(&compute, peer, &channel)));
    poll_fn(|context| {
        POLLED_CALL.set(Some(channel.clone()));
        let polled = answer.as_mut().poll(context);
        POLLED_CALL.set(None);
        polled
    })
    .await;
}

async fn dispatch(compute: &TaskCompute, peer: PeerClient, channel: &Channel) -> Result<()> {
    match channel.receive_value().await? {
        Call::Task(spec) => {
            let io = Arc::new(ProxyIo { peer, call: channel.id(), report: Arc::default() });
            let finished = run_received_task(&compute.0, spec, io.clone(), channel).await;
            flush_standard_output(&compute.0.config).await;
            let counts = std::mem::take(&mut *io.report.lock());
            send_output(&compute.0, finished?, counts, channel).await
        }
        Call::Turn(turn) => channel.send_value(&compute.actor_runner().run(*turn).await?).await,
        Call::Forget(job) => {
            shoal_ports::RustExecutor::forget(compute, job);
            Ok(())
        }
    }
}

/// Writes an unfinished line while the task's job still receives the output.
async fn flush_standard_output(config: &TaskComputeConfig) {
    let flush = config.spawner.run_blocking(|| std::io::stdout().flush());
    future::select(pin!(flush), config.clock.sleep(FLUSH_TIME_MAX)).await;
}
