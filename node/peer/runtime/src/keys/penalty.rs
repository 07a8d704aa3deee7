//! How long a wrong key waits for its answer.
//!
//! One count serves all clients: right keys never wait, so nobody is locked out, and changing addresses gains nothing.

use std::time::Duration;

/// The first wrong key waits so long, and each further one twice as long, up to [`DELAY_MAX`].
const DELAY_MIN: Duration = Duration::from_millis(100);
const DELAY_MAX: Duration = Duration::from_secs(2);

/// The count starts again after so long without a wrong key.
const FORGET_AFTER: Duration = Duration::from_secs(60);

#[derive(Default)]
pub(super) struct Penalty {
    count: u64,
    last_at: Duration,
}

impl Penalty {
    /// Counts a wrong key. Returns how many there were lately, and the delay of this one.
    pub(super) fn count(&mut self, now: Duration) -> (u64, Duration) {
        let earlier = if now < self.last_at + FORGET_AFTER { self.count } else { 0 };
        (self.count, self.last_at) = (earlier + 1, now);
        (self.count, (DELAY_MIN * (1u32 << earlier.min(16))).min(DELAY_MAX))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_delay_doubles_up_to_its_bound_and_is_forgotten() {
        let mut penalty = Penalty::default();
        let delays: Vec<_> = (0..100).map(|s| penalty.count(Duration::from_secs(s)).1.as_millis()).collect();
        assert_eq!((&delays[..6], delays[99]), (&[100, 200, 400, 800, 1600, 2000][..], 2000));
        assert_eq!(penalty.count(Duration::from_secs(99) + FORGET_AFTER), (1, DELAY_MIN));
    }
}
