//! Decides when a lower-ranked keeper takes over a view. It is not a lock: two keepers at once break nothing.

use std::time::Duration;

/// The peer of rank *r* steps in when work has waited *r* times as long.
pub const PATIENCE: Duration = Duration::from_secs(4);

/// Tells a keeper when to step in, from the progress that it has seen of a view.
#[derive(Debug, Default)]
pub struct KeeperFailover {
    progress: u64,
    waiting_since: Option<Duration>,
    /// It goes on until somebody else moves the view.
    has_stepped_in: bool,
}

impl KeeperFailover {
    /// Whether the peer of this rank among the living works on the view now. `progress` is any
    /// number that each step changes.
    pub fn is_mine(&mut self, rank: usize, progress: u64, has_work: bool, now: Duration) -> bool {
        if progress != self.progress {
            *self = Self { progress, ..Self::default() };
        }
        self.waiting_since = has_work.then(|| self.waiting_since.unwrap_or(now));
        self.has_stepped_in |= rank > 0 && self.waited(now) >= PATIENCE * rank as u32;
        rank == 0 || self.has_stepped_in
    }

    /// This peer has made a step.
    pub fn moved(&mut self, progress: u64) {
        (self.progress, self.waiting_since) = (progress, None);
    }

    /// How long the view has stood still with work.
    pub fn waited(&self, now: Duration) -> Duration {
        self.waiting_since.map_or(Duration::ZERO, |since| now.saturating_sub(since))
    }
}
