use std::time::Duration;

use parking_lot::Mutex;

/// How long to wait for one holder of a chunk before another one is asked too.
///
/// It is a few times the recent average. If all holders are slow it grows with them, so
/// that no chunk is read twice without need.
pub(crate) struct HedgeDelay(Mutex<Duration>);

impl HedgeDelay {
    /// Before the first answer: about the time to read and hash the longest chunk from
    /// a fast disk.
    const FIRST: Duration = Duration::from_millis(100);

    /// The multiple of the recent average.
    const TIMES: u32 = 4;

    /// A shorter delay would often ask two holders without need.
    const MIN: Duration = Duration::from_millis(50);

    /// Longer than it takes to read the longest chunk from a spinning disk.
    const MAX: Duration = Duration::from_secs(2);

    /// The weight of the latest answer in the average is one in so many.
    const SMOOTHING: u32 = 8;

    pub(crate) fn new() -> Self {
        Self(Mutex::new(Self::FIRST))
    }

    /// How long to wait before another is asked.
    pub(crate) fn limit(&self) -> Duration {
        (*self.0.lock() * Self::TIMES).clamp(Self::MIN, Self::MAX)
    }

    /// A holder began to answer after `took`.
    pub(crate) fn note(&self, took: Duration) {
        let lately = &mut *self.0.lock();
        *lately = (*lately * (Self::SMOOTHING - 1) + took.min(Self::MAX)) / Self::SMOOTHING;
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn after(answers: impl IntoIterator<Item = u64>) -> Duration {
        let patience = HedgeDelay::new();
        for ms in answers {
            patience.note(Duration::from_millis(ms));
        }
        patience.limit()
    }

    #[test]
    fn it_follows_what_holders_take_within_its_bounds() {
        assert_eq!(after([]), HedgeDelay::FIRST * HedgeDelay::TIMES);
        assert_eq!(after([1; 100]), HedgeDelay::MIN);
        assert_eq!(after([60_000; 100]), HedgeDelay::MAX);
        let usual = after([30; 100]).as_millis();
        assert!((110..=130).contains(&usual), "{usual} ms");
    }

    #[test]
    fn one_that_is_late_does_not_make_it_wait_long_for_the_next() {
        let usual = after([20; 100]);
        assert!(after(std::iter::repeat_n(20, 100).chain([400])) < usual * 4);
    }
}
