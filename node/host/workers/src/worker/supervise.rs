//! Watches a worker's process, and answers its requests until it ends.

use std::sync::Arc;
use std::time::Duration;

use futures::StreamExt;
use shoal_programs::ResidentProcess;
use shoal_tasks::worker::{Channel, Incoming};
use tokio::sync::oneshot;
use tracing::Instrument;

use super::WorkerState;
use crate::callbacks::Callbacks;
use crate::death::{Cause, Death};

/// A dying process closes its socket before its exit status is known. The status is awaited for this long.
const EXIT_TIME_MAX: Duration = Duration::from_secs(5);

pub(super) struct Supervisor {
    pub(super) state: Arc<WorkerState>,
    pub(super) process: ResidentProcess,
    pub(super) incoming: Incoming,
    /// Receives the first channel that the worker opens.
    pub(super) handshake: oneshot::Sender<Channel>,
    pub(super) callbacks: Callbacks,
    pub(super) memory_bytes_max: u64,
}

impl Supervisor {
    pub(super) async fn run(self) {
        let Self { state, mut process, mut incoming, handshake, callbacks, memory_bytes_max } = self;
        let serve = async {
            drop(incoming.next().await.map(|first| handshake.send(first)));
            while let Some(channel) = incoming.next().await {
                // The task ends when its channel is closed, which happens with the link at the latest.
                tokio::spawn(callbacks.clone().answer(state.clone(), channel).in_current_span());
            }
            tokio::time::sleep(EXIT_TIME_MAX).await;
        };
        let mut serve = Box::pin(serve);
        let cause = tokio::select! {
            end = process.watch() => end.map_or(Cause::BrokenLink, Cause::Process),
            () = state.kill.cancelled() => Cause::KilledByPeer,
            () = &mut serve => Cause::BrokenLink,
        };
        // Whoever sees a channel or the handshake fail must also see that the link is closed.
        state.link.close();
        drop(serve);
        drop(process);
        drop(state.death.set(Death { cause, last_words: state.log.last_words(), memory_bytes_max }));
    }
}
