//! Records the ends of jobs before their peer stops. A successor would otherwise run them again.

use futures::channel::oneshot;
use futures::future::join_all;
use shoal_job::Action;
use shoal_types::Error;

use super::{CoordinatorMsg, CoordinatorPhase, CoordinatorState};
use crate::jobs::Jobs;

impl Jobs {
    /// Waits for the records of the jobs that have ended or were cancelled, for the time limit of a call at most.
    pub(crate) async fn record_ended_jobs(&self) {
        let mut waits = Vec::new();
        for coordinator in self.running_actors() {
            let (waiter, wait) = oneshot::channel();
            // A coordinator that has quit drops the waiter.
            let _ = coordinator.cast(CoordinatorMsg::PeerStops(waiter));
            waits.push(wait);
        }
        if waits.is_empty() {
            return;
        }
        let recorded = async { Ok(join_all(waits).await) };
        if let Err(error) = self.timeout("recording the ends of jobs", self.config.timing.call, recorded).await {
            tracing::warn!(%error, "another peer may run a job again that has ended here");
        }
    }
}

impl CoordinatorState {
    /// Keeps `waiter` until this coordinator quits, unless the job is left to a successor.
    pub(super) fn peer_stops(&mut self, waiter: oneshot::Sender<()>) -> Vec<Action> {
        let is_ending = matches!(self.phase, CoordinatorPhase::Ended(_)) || self.interruption.is_some();
        // The program that reads the results stops with its peer, and cannot ask for them again.
        let loses_reader = self.is_rust()
            && self.record.options.request_id.is_none()
            && self.record.epoch == 0
            && self.delivery.has_begun()
            && !self.delivery.is_stored;
        if !self.recording.has_begun() || !(is_ending || loses_reader) {
            return Vec::new();
        }
        self.stop_waiters.push(waiter);
        if is_ending { Vec::new() } else { self.interrupt(Error::Cancelled) }
    }
}
