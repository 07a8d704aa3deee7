//! Judges from the durations of calls whether one peer is near or far.

use std::time::Duration;

/// The shortest round trip between sites. Wireless networks and the zones of a cloud's region stay below it.
const FAR_MIN: Duration = Duration::from_millis(15);

/// The slow probes that make a peer far. A busy machine answers one of so many in time.
const PROBES: u32 = 8;

/// Fewer probes do from this round trip on, if they differ by a tenth at most.
const CLEARLY_FAR_MIN: Duration = Duration::from_millis(100);
const CLEARLY_FAR_PROBES: usize = 3;

/// Of the quickest probes, so many must differ by a quarter at most. Distance sets a floor, and load scatters.
const AGREEING_PROBES: usize = 5;

/// A near peer is measured anew if all calls to it were slow for so long: its route may have changed.
const OUTDATED_AFTER: Duration = Duration::from_secs(60);

#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub(super) enum Distance {
    #[default]
    Unknown,
    Near,
    Far,
}

/// A minimum filter: load delays some calls, and distance delays all.
#[derive(Debug, Default)]
pub(super) struct RoundTrip {
    shortest: Option<Duration>,
    probes: u32,
    /// The [`AGREEING_PROBES`] quickest, in order.
    quickest: Vec<Duration>,
    slow_since: Option<Duration>,
    pub(super) distance: Distance,
}

impl RoundTrip {
    /// Notes an answered call. Only probes make a peer far, since other calls may wait for a disk.
    pub(super) fn note(&mut self, took: Duration, is_probe: bool) {
        let shortest = *self.shortest.insert(self.shortest.map_or(took, |before| before.min(took)));
        self.probes = self.probes.saturating_add(u32::from(is_probe));
        if shortest < FAR_MIN {
            self.distance = Distance::Near;
            return;
        }
        if is_probe {
            self.quickest.insert(self.quickest.partition_point(|quicker| *quicker < took), took);
            self.quickest.truncate(AGREEING_PROBES);
        }
        let agree = |count: usize, parts: u32| {
            self.quickest.get(count - 1).is_some_and(|it| *it <= shortest + shortest / parts)
        };
        if shortest >= CLEARLY_FAR_MIN && agree(CLEARLY_FAR_PROBES, 10)
            || self.probes >= PROBES && agree(AGREEING_PROBES, 4)
        {
            self.distance = Distance::Far;
        }
    }

    /// Whether a near peer has answered only slowly for long, up to a call that ends `now`.
    pub(super) fn is_outdated_by(&mut self, took: Duration, now: Duration) -> bool {
        let is_slow = self.distance == Distance::Near && took >= FAR_MIN;
        self.slow_since = is_slow.then(|| self.slow_since.unwrap_or(now));
        self.slow_since.is_some_and(|since| now >= since + OUTDATED_AFTER)
    }

    pub(super) fn shortest(&self) -> Option<Duration> {
        self.shortest.filter(|_| self.probes > 0 || self.distance == Distance::Near)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn after(calls_ms: &[u64], are_probes: bool) -> Distance {
        let mut round_trip = RoundTrip::default();
        calls_ms.iter().for_each(|ms| round_trip.note(Duration::from_millis(*ms), are_probes));
        round_trip.distance
    }

    #[test]
    fn a_minute_without_a_quick_call_outdates_the_minimum() {
        let mut round_trip = RoundTrip::default();
        round_trip.note(Duration::ZERO, true);
        let call = |(at, ms)| round_trip.is_outdated_by(Duration::from_millis(ms), Duration::from_secs(at));
        assert_eq!([(0, 200), (50, 1), (70, 200), (130, 200)].map(call), [false, false, false, true]);
    }

    #[test]
    fn load_does_not_look_like_distance() {
        assert_eq!(after(&[900, 40, 300, 25, 700], true), Distance::Unknown);
        assert_eq!(after(&[900, 900, 900, 1, 900, 900, 900], true), Distance::Near);
        assert_eq!(after(&[900; 20], false), Distance::Unknown);
        assert_eq!(after(&[130, 410, 250, 38, 90, 24, 170, 61, 33, 700, 45, 120], true), Distance::Unknown);
    }

    #[test]
    fn a_peer_whose_probes_are_all_slow_is_far() {
        assert_eq!([after(&[200; 3], true), after(&[20; 8], true)], [Distance::Far; 2]);
    }
}
