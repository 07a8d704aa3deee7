use std::time::Duration;

use crate::common::node::Node;

/// A point in time by both clocks. The monotonic clock may stop while the machine
/// sleeps; the wall clock does not, but may be set back.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub struct Timestamp {
    /// By the monotonic clock.
    pub at: Duration,
    /// By the machine's wall clock, since 1970. The mesh time would hide a sleep until it is sampled again.
    pub wall_ms: u64,
}

impl Timestamp {
    /// Reads both clocks.
    pub fn now(node: &Node) -> Self {
        Self { at: node.ports.clock.now(), wall_ms: node.time.machine_ms() }
    }

    /// The time since then, by the clock that shows more.
    pub fn age(self, node: &Node) -> Duration {
        self.until(Self::now(node))
    }

    /// The time until a later one, by the clock that shows more.
    pub fn until(self, later: Self) -> Duration {
        let by_the_wall = Duration::from_millis(later.wall_ms.saturating_sub(self.wall_ms));
        later.at.saturating_sub(self.at).max(by_the_wall)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn of_two_clocks_that_one_counts_which_says_longer() {
        let moment = |at, wall_ms| Timestamp { at: Duration::from_secs(at), wall_ms };
        assert_eq!(moment(7, 9_000).until(moment(9, 9_500)), Duration::from_secs(2));
        assert_eq!(moment(7, 9_000).until(moment(9, 13_000)), Duration::from_secs(4), "it slept");
        assert_eq!(moment(7, 9_000).until(moment(9, 1_000)), Duration::from_secs(2), "it was put back");
        assert_eq!(moment(7, 9_000).until(moment(6, 8_000)), Duration::ZERO);
    }
}
