//! A circuit breaker for slow disks: a peer whose disk hangs still answers pings.
//!
//! ```text
//!   closed ── a copy took much longer than others, or timed out ──▶ open: others take its copies
//!     ▲                                                              │ now and then a copy is sent to it too,
//!     └───────────────────────── acknowledged ───────────────────────┘ and nobody waits for that one
//! ```

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use parking_lot::{Mutex, MutexGuard};
use shoal_types::PeerId;

/// The peers that do not acknowledge copies in time, and when each may be probed next.
#[derive(Default)]
pub struct CircuitBreaker(Mutex<BTreeMap<PeerId, Duration>>);

impl CircuitBreaker {
    /// The pause between two probes of a peer, as long as one may take.
    const PAUSE: Duration = Duration::from_secs(60);

    /// A peer that was not probed for so long, since nothing was put, is trusted again.
    const REMEMBERED: Duration = Duration::from_secs(300);

    /// A peer did not acknowledge a copy in time.
    pub(super) fn open(&self, peer: PeerId, now: Duration) {
        self.state(now).entry(peer).or_insert(now);
    }

    /// A peer has synced a copy.
    pub(super) fn close(&self, peer: PeerId) {
        self.0.lock().remove(&peer);
    }

    /// Whether a copy may probe an unresponsive peer now. If so, no other may for a while.
    pub(super) fn probe(&self, peer: PeerId, now: Duration) -> bool {
        let mut state = self.state(now);
        let Some(due) = state.get_mut(&peer).filter(|due| **due <= now) else { return false };
        *due = now + Self::PAUSE;
        true
    }

    /// The peers that do not acknowledge copies.
    pub fn unresponsive(&self, now: Duration) -> BTreeSet<PeerId> {
        self.state(now).keys().copied().collect()
    }

    fn state(&self, now: Duration) -> MutexGuard<'_, BTreeMap<PeerId, Duration>> {
        let mut state = self.0.lock();
        state.retain(|_, due| now < *due + Self::REMEMBERED);
        state
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const PEER: PeerId = PeerId::from_bytes([2; 32]);

    #[test]
    fn an_unresponsive_peer_is_probed_by_one_copy_at_a_time_until_it_acknowledges_one() {
        let (breaker, now) = (CircuitBreaker::default(), Duration::from_secs(1_000));
        assert!(!breaker.probe(PEER, now), "it is not unresponsive");
        breaker.open(PEER, now);
        assert!(breaker.probe(PEER, now) && !breaker.probe(PEER, now));
        let next = now + CircuitBreaker::PAUSE;
        breaker.open(PEER, next);
        assert!(breaker.probe(PEER, next) && !breaker.probe(PEER, next));
        breaker.close(PEER);
        assert!(breaker.unresponsive(next).is_empty());
    }

    #[test]
    fn a_peer_that_was_not_probed_for_long_is_trusted_again() {
        let (breaker, now) = (CircuitBreaker::default(), Duration::from_secs(1_000));
        breaker.open(PEER, now);
        let forgotten = now + CircuitBreaker::REMEMBERED;
        assert_eq!(breaker.unresponsive(forgotten - Duration::from_secs(1)), BTreeSet::from([PEER]));
        assert!(breaker.unresponsive(forgotten).is_empty());
    }
}
