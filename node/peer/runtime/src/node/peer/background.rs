//! The background loops of a peer, and of the process that hosts it.

use shoal_cluster::common::background::LoopStatus;

use super::Peer;

impl Peer {
    /// The status of this peer's background loops, by name. Only an admin gets the messages of their errors.
    pub fn background_loops(&self) -> Vec<LoopStatus> {
        let mut statuses = self.services.loops.statuses();
        if !self.caller.is_admin() {
            statuses.iter_mut().for_each(|status| status.last_error = None);
        }
        statuses
    }

    /// Runs a loop of the hosting process until this peer stops. After a panic it restarts with a clone of `state`.
    pub fn spawn_supervised<S, F>(&self, name: &'static str, state: S, run: fn(Peer, S) -> F)
    where
        S: Clone + Send + 'static,
        F: Future<Output = ()> + Send + 'static,
    {
        self.services.node.spawn_supervised(name, &(self.clone(), state, run), |(peer, state, run)| run(peer, state));
    }

    /// Runs a loop of the hosting process that cannot be restarted. If it panics, this peer stops.
    pub fn spawn_essential(&self, name: &'static str, run: impl Future<Output = ()> + Send + 'static) {
        self.services.node.spawn_essential(name, run);
    }
}
