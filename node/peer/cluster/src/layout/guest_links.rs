//! Has a guest wait for its links.
//!
//! A guest gets tasks from its first link on, after a start and after a sleep. Without its other links they would fail
//! at once, and use up their attempts.

use std::time::Duration;

use shoal_types::PeerId;

use crate::common::node::Node;

/// How often a waiting guest looks at its links.
const LOOK_EVERY: Duration = Duration::from_millis(20);

impl Node {
    /// Has a guest wait for the layout, and in its first seconds also for a link to every member.
    pub async fn await_links_as_guest(&self) {
        let is_ready = || {
            let is_new = self.ports.clock.now() < self.started + self.config.timing.call;
            self.layout().is_some_and(|layout| !is_new || self.unavailable_members(&layout).is_empty())
        };
        self.await_as_guest(is_ready).await;
    }

    /// Has a guest wait for a link to any of `peers`.
    pub async fn await_any_as_guest(&self, peers: &[PeerId]) {
        self.await_as_guest(|| peers.iter().any(|peer| self.is_live(*peer))).await;
    }

    /// Whether a guest repeats a request that reached too few members, after a pause. It may have just woken.
    /// `until` starts as `None`; the repeats end the time limit of a call after the first failure.
    pub async fn retries_as_guest(&self, until: &mut Option<Duration>) -> bool {
        let now = self.ports.clock.now();
        let retries = self.is_guest() && now < *until.get_or_insert(now + self.config.timing.call);
        if retries {
            self.ports.clock.sleep(self.config.timing.tick).await;
        }
        retries
    }

    /// Waits for the time limit of a call at most. Other peers than guests do not wait.
    async fn await_as_guest(&self, is_ready: impl Fn() -> bool + Send) {
        if !self.is_guest() {
            return;
        }
        let until = self.ports.clock.now() + self.config.timing.call;
        while !is_ready() && self.ports.clock.now() < until {
            self.ports.clock.sleep(LOOK_EVERY).await;
        }
    }
}
