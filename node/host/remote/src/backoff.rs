//! Bounded exponential backoff with jitter.

use std::time::{Duration, Instant};

/// The attempts at one request. With the default pause they span some 15 s.
const ATTEMPTS_MAX: u32 = 9;

/// The longest pause, as a multiple of the first.
const GROWTH_MAX: u32 = 64;

/// The longest pause that a server can ask for by `Retry-After`.
const ASKED_PAUSE_MAX: Duration = Duration::from_secs(20);

/// No attempt begins later than this after the first failure.
const TIME_MAX: Duration = Duration::from_secs(60);

pub(crate) struct Backoff {
    first_pause: Duration,
    failures: u32,
    first_failure: Option<Instant>,
}

impl Backoff {
    pub(crate) fn new(first_pause: Duration) -> Self {
        Self { first_pause, failures: 0, first_failure: None }
    }

    pub(crate) fn failures(&self) -> u32 {
        self.failures
    }

    /// Counts a failure and pauses, for at least `asked`. Returns whether to try again.
    pub(crate) async fn pause(&mut self, asked: Duration) -> bool {
        let growth = (1_u32 << self.failures).min(GROWTH_MAX);
        self.failures += 1;
        if self.failures >= ATTEMPTS_MAX || self.first_failure.get_or_insert_with(Instant::now).elapsed() > TIME_MAX {
            return false;
        }
        let pause = (self.first_pause * growth).mul_f64(rand::random_range(0.5..1.0));
        tokio::time::sleep(pause.max(asked.min(ASKED_PAUSE_MAX))).await;
        true
    }
}
