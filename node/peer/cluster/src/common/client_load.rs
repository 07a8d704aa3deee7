//! Whether clients wait for this peer, directly or through other peers.

use std::sync::Arc;
use std::time::Duration;

use parking_lot::Mutex;

use crate::common::node::Node;

/// The client requests under way.
#[derive(Default)]
pub struct ClientLoad(Mutex<LoadState>);

#[derive(Default)]
struct LoadState {
    under_way: usize,
    /// When the last request ended.
    ended: Option<Duration>,
    /// The total time with a request under way, until `counted_until`.
    occupied: Duration,
    counted_until: Duration,
}

impl LoadState {
    fn count_until(&mut self, now: Duration) {
        if self.under_way > 0 {
            self.occupied += now.saturating_sub(self.counted_until);
        }
        self.counted_until = self.counted_until.max(now);
    }
}

impl ClientLoad {
    /// How long after a request the next one is expected: small requests take no time
    /// and come again and again.
    const LINGER: Duration = Duration::from_millis(500);

    /// Whether a client waits, or is likely to return in a moment.
    pub fn is_busy(&self, now: Duration) -> bool {
        let state = self.0.lock();
        state.under_way > 0 || state.ended.is_some_and(|ended| now.saturating_sub(ended) < Self::LINGER)
    }

    /// Returns the total time so far in which some client has waited.
    pub fn occupied_time(&self, now: Duration) -> Duration {
        let state = &mut *self.0.lock();
        state.count_until(now);
        state.occupied
    }

    fn begin(&self, now: Duration) {
        let state = &mut *self.0.lock();
        state.count_until(now);
        state.under_way += 1;
    }

    fn end(&self, now: Duration) {
        let state = &mut *self.0.lock();
        state.count_until(now);
        state.under_way -= 1;
        state.ended = Some(now);
    }
}

/// A request that a client waits for. It ends when this is dropped.
pub struct ClientRequest(Arc<Node>);

impl ClientRequest {
    /// Counts as a request until it is dropped.
    pub fn begin(node: &Arc<Node>) -> Self {
        node.client_load.begin(node.ports.clock.now());
        Self(node.clone())
    }
}

impl Drop for ClientRequest {
    fn drop(&mut self) {
        self.0.client_load.end(self.0.ports.clock.now());
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_peer_is_busy_while_somebody_waits_and_a_little_longer() {
        let foreground = ClientLoad::default();
        let at = Duration::from_millis;
        assert!(!foreground.is_busy(at(0)));
        foreground.begin(at(0));
        foreground.begin(at(0));
        foreground.end(at(10));
        assert!(foreground.is_busy(at(60_000)));
        foreground.end(at(60_000));
        assert!(foreground.is_busy(at(60_000) + ClientLoad::LINGER - at(1)));
        assert!(!foreground.is_busy(at(60_000) + ClientLoad::LINGER));
        foreground.begin(at(70_000));
        assert_eq!(foreground.occupied_time(at(70_005)), at(60_005));
    }
}
