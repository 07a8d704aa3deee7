//! One worker process and the calls that it is running.

mod start;
mod supervise;

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use futures::FutureExt;
use parking_lot::Mutex;
use shoal_programs::{LogSubscription, SharedLog};
use shoal_tasks::worker::{Call, Channel, Link, ShippedAttempt};
use shoal_types::JobId;
use tokio::runtime::Handle;
use tokio::sync::SetOnce;
use tokio::time::{Instant, sleep, timeout};
use tokio_util::sync::CancellationToken;

pub(crate) use self::start::WorkerSpec;
use crate::cache::Cached;
use crate::death::Death;
use crate::executables::ExecutableFile;

/// The time in which a cancelled call can stop by itself.
pub(crate) const CANCEL_GRACE: Duration = Duration::from_secs(2);

/// The longest that other calls can delay the killing of a retired worker.
const DRAIN_TIME_MAX: Duration = Duration::from_secs(10);

/// The interval at which a retired worker is checked for remaining calls.
const DRAIN_POLL: Duration = Duration::from_millis(50);

/// Dropping it kills the process.
pub(crate) struct Worker {
    state: Arc<WorkerState>,
    runtime: Handle,
    _executable: Arc<ExecutableFile>,
}

/// What a [`Worker`] shares with the task that supervises its process.
pub(crate) struct WorkerState {
    link: Link,
    log: SharedLog,
    calls: Mutex<Calls>,
    kill: CancellationToken,
    death: SetOnce<Death>,
}

#[derive(Default)]
struct Calls {
    /// The calls whose results are still wanted, by their channels.
    running: BTreeMap<u64, RunningCall>,
    begun: u64,
    /// The jobs for which the worker may have cached a graph.
    jobs: BTreeSet<JobId>,
    is_retired: bool,
}

struct RunningCall {
    began: Instant,
    /// `None` for the turn of an actor.
    attempt: Option<Arc<ShippedAttempt>>,
}

/// A call in flight. Dropping it cancels the call, unless it has succeeded.
pub(crate) struct CallGuard {
    pub(crate) channel: Arc<Channel>,
    pub(crate) has_succeeded: bool,
    worker: Arc<Worker>,
    log: Option<LogSubscription>,
}

impl Cached for Worker {
    const IDLE_TIME_MAX: Duration = Duration::from_secs(120);
    const IDLE_MAX: usize = 4;

    fn is_usable(&self) -> bool {
        !self.state.link.is_closed() && !self.state.calls.lock().is_retired
    }
}

impl Worker {
    pub(crate) fn begin_call(self: &Arc<Self>, title: &str, attempt: Option<Arc<ShippedAttempt>>) -> CallGuard {
        let job = attempt.as_ref().map(|attempt| attempt.job());
        let log = job.map(|job| self.state.log.subscribe(job, title));
        let channel = Arc::new(self.state.link.open());
        let mut calls = self.state.calls.lock();
        calls.begun += 1;
        calls.jobs.extend(job);
        calls.running.insert(channel.id(), RunningCall { began: Instant::now(), attempt });
        CallGuard { channel, has_succeeded: false, worker: self.clone(), log }
    }

    /// Returns how the worker has ended, or `None` while it is connected.
    pub(crate) async fn death(&self) -> Option<&Death> {
        if self.state.link.is_closed() { Some(self.state.death.wait().await) } else { None }
    }

    /// Whether it has only ever had one call. Any other call may have left threads or memory behind.
    pub(crate) fn has_had_one_call(&self) -> bool {
        self.state.calls.lock().begun == 1
    }

    pub(crate) fn forget(&self, job: JobId) {
        if self.state.calls.lock().jobs.remove(&job) {
            // The first message of a channel never waits, and a dead worker has nothing to forget.
            drop(self.state.link.open().send_value(&Call::Forget(job)).now_or_never());
        }
    }

    /// Kills the worker if a cancelled call does not stop by itself. Its job's log gets the output until then.
    async fn enforce_cancel(self: Arc<Self>, channel: Arc<Channel>, _log: Option<LogSubscription>) {
        if timeout(CANCEL_GRACE, channel.closed()).await.is_ok() {
            return;
        }
        let calls = &self.state.calls;
        calls.lock().is_retired = true;
        let patience = calls.lock().drain_time(Instant::now());
        let drained = async {
            while !calls.lock().running.is_empty() {
                sleep(DRAIN_POLL).await;
            }
        };
        tokio::select! {
            () = channel.closed() => {}
            _ = timeout(patience, drained) => {
                tracing::info!("killing a worker process that is still busy with a cancelled call");
                self.state.kill.cancel();
            }
        }
    }
}

impl Calls {
    /// The time that the running calls get to finish: as much as repeating them would lose, up to a limit.
    fn drain_time(&self, now: Instant) -> Duration {
        self.running.values().map(|call| now - call.began).max().unwrap_or_default().min(DRAIN_TIME_MAX)
    }
}

impl Drop for Worker {
    fn drop(&mut self) {
        self.state.kill.cancel();
    }
}

impl Drop for CallGuard {
    fn drop(&mut self) {
        self.worker.state.calls.lock().running.remove(&self.channel.id());
        if !self.has_succeeded {
            self.channel.cancel();
            self.worker.runtime.spawn(self.worker.clone().enforce_cancel(self.channel.clone(), self.log.take()));
        }
    }
}

impl WorkerState {
    pub(crate) fn attempt_of_call(&self, channel: u64) -> Option<Arc<ShippedAttempt>> {
        self.calls.lock().running.get(&channel)?.attempt.clone()
    }

    pub(crate) fn attempt_of_job(&self, job: JobId) -> Option<Arc<ShippedAttempt>> {
        self.calls.lock().running.values().flat_map(|call| &call.attempt).find(|attempt| attempt.job() == job).cloned()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_old_call_delays_the_killing_of_its_worker_only_briefly() {
        let began = Instant::now();
        let calls = Calls { running: [(2, RunningCall { began, attempt: None })].into(), ..Calls::default() };
        assert_eq!(calls.drain_time(began + DRAIN_TIME_MAX / 2), DRAIN_TIME_MAX / 2);
        assert_eq!(calls.drain_time(began + DRAIN_TIME_MAX * 100), DRAIN_TIME_MAX);
    }
}
