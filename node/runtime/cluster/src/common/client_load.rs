//! Whether clients wait for this peer, directly or through other peers.

use std::sync::{Arc, Mutex};
use std::time::Duration;

use crate::common::lock;
use crate::common::node::Node;

/// The client requests under way.
#[derive(Default)]
pub struct ClientLoad(Mutex<LoadState>);

#[derive(Default)]
struct LoadState {
    under_way: usize,
    /// When the last request ended.
    ended: Option<Duration>,
}

impl ClientLoad {
    /// How long after a request the next one is expected: small requests take no time
    /// and come again and again.
    const LINGER: Duration = Duration::from_millis(500);

    /// Whether a client waits, or is likely to return in a moment.
    pub fn is_busy(&self, now: Duration) -> bool {
        let state = lock(&self.0);
        state.under_way > 0 || state.ended.is_some_and(|ended| now.saturating_sub(ended) < Self::LINGER)
    }

    fn begin(&self) {
        lock(&self.0).under_way += 1;
    }

    fn end(&self, now: Duration) {
        let state = &mut *lock(&self.0);
        state.under_way -= 1;
        state.ended = Some(now);
    }
}

/// A request that a client waits for. It ends when this is dropped.
pub struct ClientRequest(Arc<Node>);

impl ClientRequest {
    /// Counts as a request until it is dropped.
    pub fn begin(node: &Arc<Node>) -> Self {
        node.client_load.begin();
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
        foreground.begin();
        foreground.begin();
        foreground.end(at(10));
        assert!(foreground.is_busy(at(60_000)));
        foreground.end(at(60_000));
        assert!(foreground.is_busy(at(60_000) + ClientLoad::LINGER - at(1)));
        assert!(!foreground.is_busy(at(60_000) + ClientLoad::LINGER));
    }
}
