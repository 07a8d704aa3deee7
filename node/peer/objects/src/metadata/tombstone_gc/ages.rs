//! Remembers since when this peer has held each of its tombstones.
//!
//! A tombstone stores no time. So each scan notes a hash of the key and ballot of those that it finds, and the new ones
//! form a generation.

use std::collections::BTreeMap;
use std::time::Duration;

/// Tombstones whose age is remembered, at 8 bytes each and twice that during a scan. Others follow later.
const TOMBSTONES_MAX: usize = 4 << 20;

/// The sorted hashes of each generation, by the time from which it is known.
#[derive(Default)]
pub(super) struct TombstoneAges(BTreeMap<Duration, Vec<u64>>);

/// The tombstones that a scan has found so far.
pub(super) struct AgeScan<'a> {
    before: &'a TombstoneAges,
    /// Generations from before this time are merged, so that tombstones which stay do not add one with each scan.
    oldest: Duration,
    known: BTreeMap<Duration, Vec<u64>>,
    new: Vec<u64>,
    room: usize,
}

impl TombstoneAges {
    /// Begins a scan. It takes all times before `oldest` for that one.
    pub(super) fn scan(&self, oldest: Duration) -> AgeScan<'_> {
        let room = TOMBSTONES_MAX.saturating_sub(self.0.values().map(Vec::len).sum());
        AgeScan { before: self, oldest, known: BTreeMap::new(), new: Vec::new(), room }
    }
}

impl AgeScan<'_> {
    /// Notes a tombstone, and returns since when it is known. A new one has no such time yet.
    pub(super) fn see(&mut self, hash: u64) -> Option<Duration> {
        let generation = self.before.0.iter().find(|(_, hashes)| hashes.binary_search(&hash).is_ok());
        let since = generation.map(|(since, _)| self.oldest.max(*since));
        match since {
            Some(since) => self.known.entry(since).or_default().push(hash),
            None if self.new.len() < self.room => self.new.push(hash),
            None => {}
        }
        since
    }

    /// Ends the scan, and forgets the tombstones that it has not seen.
    pub(super) fn finish(mut self, now: Duration) -> TombstoneAges {
        self.known.entry(now).or_default().append(&mut self.new);
        self.known.retain(|_, hashes| !hashes.is_empty());
        self.known.values_mut().for_each(|hashes| hashes.sort_unstable());
        TombstoneAges(self.known)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn scan(ages: &mut TombstoneAges, minute: u64, hashes: impl Iterator<Item = u64>) -> Vec<Option<u64>> {
        let now = Duration::from_mins(minute);
        let mut scan = ages.scan(now.saturating_sub(Duration::from_mins(100)));
        let minutes = hashes.map(|hash| scan.see(hash).map(|since| since.as_secs() / 60)).collect();
        *ages = scan.finish(now);
        minutes
    }

    #[test]
    fn three_hundred_thousand_tombstones_age_at_once() {
        let mut ages = TombstoneAges::default();
        assert!(scan(&mut ages, 15, 0..300_000).iter().all(Option::is_none));
        assert!(scan(&mut ages, 30, 0..300_000).iter().all(|since| *since == Some(15)));
    }

    #[test]
    fn a_tombstone_that_was_gone_is_new_and_old_generations_are_merged() {
        let mut ages = TombstoneAges::default();
        scan(&mut ages, 15, [7, 3].into_iter());
        assert_eq!(scan(&mut ages, 30, [7, 5].into_iter()), [Some(15), None]);
        assert_eq!(scan(&mut ages, 45, [7, 5, 3].into_iter()), [Some(15), Some(30), None]);
        assert_eq!(scan(&mut ages, 500, [7, 5, 3].into_iter()), [Some(400); 3]);
        assert_eq!(ages.0.len(), 1);
    }
}
