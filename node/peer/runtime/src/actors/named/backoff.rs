//! Exponential backoff for a letter or an alarm that keeps failing.

use std::time::Duration;

const FIRST_PAUSE: Duration = Duration::from_secs(1);

/// When to try something again. It is kept in memory, so a new host tries at once.
#[derive(Clone, Copy)]
pub(super) struct Backoff {
    /// The number of the letter, or the time of the alarm.
    pub(super) subject: u64,
    pub(super) until: Duration,
    pause: Duration,
}

impl Backoff {
    /// The pause doubles for as long as the subject stays the same.
    pub(super) fn after_failure(earlier: Option<Self>, subject: u64, now: Duration, pause_max: Duration) -> Self {
        let earlier = earlier.filter(|earlier| earlier.subject == subject);
        let pause = earlier.map_or(FIRST_PAUSE, |earlier| pause_max.min(2 * earlier.pause));
        Self { subject, until: now + pause, pause }
    }
}
