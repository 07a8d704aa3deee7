//! Runs background loops under the peer's supervisor, and records how their rounds end.
//!
//! See `docs/design/supervision.md`.

use std::any::Any;
use std::collections::BTreeMap;
use std::fmt::Display;
use std::panic::AssertUnwindSafe;
use std::sync::Arc;
use std::time::Duration;

use futures::FutureExt;
use futures::channel::oneshot;
use futures::future::BoxFuture;
use parking_lot::Mutex;
use shoal_ports::TaskHandle;
use shoal_types::{Error, Result};

use crate::common::node::Node;
use crate::common::shutdown::StopReason;
use crate::common::subscriber::Subscriber;

/// A panic after a run of this length counts as the first in a row.
const STEADY_AFTER: Duration = Duration::from_secs(300);

/// A recorded error is cut off after so many characters.
const ERROR_CHARS_MAX: usize = 500;

tokio::task_local! {
    /// The loop that the present task runs.
    static CURRENT: (Arc<Node>, &'static str);
}

/// The results of a background loop since its peer started. Times are in ms since 1970, by the mesh time.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct LoopStatus {
    /// Loops of one kind, such as the keepers of streams, share a name and a status.
    pub name: &'static str,
    /// When a round last succeeded.
    pub last_success_ms: Option<u64>,
    /// When a round last failed or panicked.
    pub last_error_ms: Option<u64>,
    /// The message of that error or panic.
    pub last_error: Option<String>,
    /// The rounds that have failed or panicked since the last success.
    pub failures_in_a_row: u64,
    /// The number of panics.
    pub panics: u64,
}

/// An event that a background loop reports to the supervisor.
pub enum LoopEvent {
    /// A loop has started that must end when the peer stops.
    Started(TaskHandle),
    /// A loop has panicked, and waits for the supervisor's decision.
    Panicked {
        /// The name of the loop.
        name: &'static str,
        /// The panic.
        error: Error,
        /// The number of consecutive panics, including this one.
        in_a_row: u32,
        /// Receives the pause before the restart. If it is dropped, the loop ends.
        restart: oneshot::Sender<Duration>,
    },
}

/// The background loops of a peer.
#[derive(Default)]
pub struct BackgroundLoops {
    statuses: Mutex<BTreeMap<&'static str, LoopStatus>>,
    /// Delivers the loops' events to the supervisor.
    pub events: Subscriber<LoopEvent>,
}

impl BackgroundLoops {
    /// The status of each loop, by name.
    pub fn statuses(&self) -> Vec<LoopStatus> {
        self.statuses.lock().values().cloned().collect()
    }

    fn update(&self, name: &'static str, change: impl FnOnce(&mut LoopStatus)) {
        change(self.statuses.lock().entry(name).or_insert_with(|| LoopStatus { name, ..LoopStatus::default() }));
    }
}

impl Node {
    /// Runs a loop until it returns or the peer stops. After a panic, `run` gets a new clone of `state`.
    pub fn spawn_supervised<S, F>(self: &Arc<Self>, name: &'static str, state: &S, run: fn(S) -> F)
    where
        S: Clone + Send + 'static,
        F: Future<Output = ()> + Send + 'static,
    {
        let state = state.clone();
        let task = self.ports.spawner.spawn(name, self.supervised(name, Box::new(move || run(state.clone()).boxed())));
        self.loops.events.notify(LoopEvent::Started(task));
    }

    /// Like [`Node::spawn_supervised`], for a loop that the caller spawns and aborts.
    pub fn supervised(
        self: &Arc<Self>,
        name: &'static str,
        start: Box<dyn Fn() -> BoxFuture<'static, ()> + Send>,
    ) -> BoxFuture<'static, ()> {
        self.loops.update(name, |_| {});
        let node = self.clone();
        Box::pin(CURRENT.scope((self.clone(), name), async move {
            let mut in_a_row = 0;
            loop {
                let began = node.ports.clock.now();
                let run = start();
                let Err(error) = catch_panic(run).await else { return };
                node.note_round(name, Some(&error));
                node.loops.update(name, |status| status.panics += 1);
                in_a_row = if node.ports.clock.now() >= began + STEADY_AFTER { 1 } else { in_a_row + 1 };
                let (restart, decision) = oneshot::channel();
                node.loops.events.notify(LoopEvent::Panicked { name, error, in_a_row, restart });
                let Ok(pause) = decision.await else { return };
                node.ports.clock.sleep(pause).await;
            }
        }))
    }

    /// Runs a loop that cannot be restarted. If it panics, the peer stops.
    pub fn spawn_essential(self: &Arc<Self>, name: &'static str, run: impl Future<Output = ()> + Send + 'static) {
        self.loops.update(name, |_| {});
        let node = self.clone();
        let run = CURRENT.scope((self.clone(), name), run.boxed());
        let task = self.spawn(name, async move {
            if let Err(error) = catch_panic(run).await {
                node.shutdown.notify(StopReason::Failed(format!("its background loop '{name}' failed: {error}")));
            }
        });
        self.loops.events.notify(LoopEvent::Started(task));
    }

    fn note_round(&self, name: &'static str, error: Option<&dyn Display>) {
        let now_ms = Some(self.ports.clock.wall_ms());
        self.loops.update(name, |status| match error {
            None => {
                status.last_success_ms = now_ms;
                status.failures_in_a_row = 0;
            }
            Some(error) => {
                status.last_error_ms = now_ms;
                status.last_error = Some(error.to_string().chars().take(ERROR_CHARS_MAX).collect());
                status.failures_in_a_row += 1;
            }
        });
    }
}

/// Records the result of a round for the loop that the present task runs, and passes it on.
pub fn record_round<T, E: Display>(round: Result<T, E>) -> Result<T, E> {
    record(round.as_ref().err().map(|error| error as &dyn Display));
    round
}

/// Records a round that has succeeded; see [`record_round`].
pub fn record_success() {
    record(None);
}

fn record(error: Option<&dyn Display>) {
    // A request may run the same code outside any loop.
    let _ = CURRENT.try_with(|(node, name)| node.note_round(name, error));
}

/// Turns a panic of `work` into [`Error::Bug`].
pub fn catch_panic<T>(work: impl Future<Output = T>) -> impl Future<Output = Result<T>> {
    AssertUnwindSafe(work).catch_unwind().map(|caught| caught.map_err(|panic| error_of(&*panic)))
}

/// Like [`catch_panic`], for blocking work.
pub fn catch_blocking_panic<T>(work: impl FnOnce() -> T) -> Result<T> {
    std::panic::catch_unwind(AssertUnwindSafe(work)).map_err(|panic| error_of(&*panic))
}

fn error_of(panic: &(dyn Any + Send)) -> Error {
    let message = panic.downcast_ref::<String>().map(String::as_str).or_else(|| panic.downcast_ref().copied());
    Error::bug(format!("a panic: {}", message.unwrap_or("it has no message")))
}
