//! How far a peer has got with sending data to its owners.

use serde::{Deserialize, Serialize};

use crate::condition::per_second;

/// What one peer has sent to the owners of its data so far.
///
/// A copy is one chunk for one owner. Each holder of a chunk checks for itself whether the
/// owners have theirs. So two peers may send the same copy, and both count it.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default, Serialize, Deserialize)]
pub struct RecoveryStats {
    /// Names that a majority of the new owners have by now, of those `seen` so far. They are
    /// looked up page by page.
    pub names_settled: u64,
    pub names_seen: u64,
    /// Chunks whose owners were asked whether they have them, of those held.
    pub chunks_looked_at: u64,
    pub chunks_held: u64,
    pub copies_brought: u64,
    pub bytes_brought: u64,
    /// Missing at their owners, and not sent yet. More may be found until all chunks have been
    /// checked.
    pub copies_missing: u64,
    pub bytes_missing: u64,
    /// For how long it has been going on, in ms.
    pub since_ms: u64,
}

impl RecoveryStats {
    /// A missing copy of this length was sent, or is left to another peer.
    pub fn settle(&mut self, bytes: u64, is_brought: bool) {
        self.copies_missing = self.copies_missing.saturating_sub(1);
        self.bytes_missing = self.bytes_missing.saturating_sub(bytes);
        if is_brought {
            self.copies_brought += 1;
            self.bytes_brought += bytes;
        }
    }

    /// Bytes sent per second since it began; `None` before the first.
    pub fn bytes_per_second(&self) -> Option<u64> {
        per_second(self.bytes_brought, self.since_ms)
    }

    /// The time that the copies known to be missing take at the rate so far, in ms. More may be
    /// found missing. `None` without a rate, or if nothing is missing.
    pub fn left_ms(&self) -> Option<u64> {
        let rate = self.bytes_per_second().filter(|_| self.bytes_missing > 0)?;
        u64::try_from(u128::from(self.bytes_missing) * 1_000 / u128::from(rate)).ok()
    }

    /// The sum of both, since the earlier start. Peers report these numbers, so a sum that
    /// overflows is cut off.
    #[must_use]
    pub fn and(self, other: Self) -> Self {
        Self {
            names_settled: self.names_settled.saturating_add(other.names_settled),
            names_seen: self.names_seen.saturating_add(other.names_seen),
            chunks_looked_at: self.chunks_looked_at.saturating_add(other.chunks_looked_at),
            chunks_held: self.chunks_held.saturating_add(other.chunks_held),
            copies_brought: self.copies_brought.saturating_add(other.copies_brought),
            bytes_brought: self.bytes_brought.saturating_add(other.bytes_brought),
            copies_missing: self.copies_missing.saturating_add(other.copies_missing),
            bytes_missing: self.bytes_missing.saturating_add(other.bytes_missing),
            since_ms: self.since_ms.max(other.since_ms),
        }
    }
}

/// The sum over all peers that answered in time.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub struct ClusterRecoveryStats {
    pub all: RecoveryStats,
    /// Peers that are sending something.
    pub peers: u32,
    /// Live peers that did not answer in time, and are not included.
    pub silent: u32,
}

impl ClusterRecoveryStats {
    /// With the answer of another peer; `None` if it sends nothing.
    #[must_use]
    pub fn with(self, stats: Option<RecoveryStats>) -> Self {
        match stats {
            Some(moving) => Self { all: self.all.and(moving), peers: self.peers.saturating_add(1), ..self },
            None => self,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn moving(n: u64) -> RecoveryStats {
        RecoveryStats {
            names_settled: n,
            names_seen: 2 * n,
            chunks_looked_at: 3 * n,
            chunks_held: 4 * n,
            copies_brought: 5 * n,
            bytes_brought: 6 * n,
            copies_missing: 7 * n,
            bytes_missing: 8 * n,
            since_ms: 9 * n,
        }
    }

    #[test]
    fn of_the_mesh_is_the_sum_of_those_who_bring_something_since_the_first_began() {
        let mesh = [Some(moving(1)), None, Some(moving(10))]
            .into_iter()
            .fold(ClusterRecoveryStats::default(), ClusterRecoveryStats::with);
        assert_eq!(
            mesh,
            ClusterRecoveryStats { all: RecoveryStats { since_ms: 90, ..moving(11) }, peers: 2, silent: 0 }
        );
        assert_eq!(
            [None, None].into_iter().fold(ClusterRecoveryStats::default(), ClusterRecoveryStats::with),
            ClusterRecoveryStats::default()
        );
    }

    #[test]
    fn the_time_left_follows_from_what_was_brought_so_far() {
        let half = RecoveryStats { bytes_brought: 30, bytes_missing: 60, since_ms: 1_000, ..RecoveryStats::default() };
        assert_eq!((half.bytes_per_second(), half.left_ms()), (Some(30), Some(2_000)));
        assert_eq!(RecoveryStats { bytes_missing: 0, ..half }.left_ms(), None);
        assert_eq!(RecoveryStats { bytes_brought: 0, ..half }.left_ms(), None);
        assert_eq!(RecoveryStats { bytes_missing: u64::MAX, bytes_brought: 1, ..half }.left_ms(), None);
    }

    #[test]
    fn a_peer_that_says_absurd_numbers_makes_no_sum_overflow() {
        let absurd = RecoveryStats { bytes_missing: u64::MAX, names_seen: u64::MAX, ..moving(1) };
        let sum = absurd.and(absurd);
        assert_eq!((sum.bytes_missing, sum.names_seen, sum.copies_brought), (u64::MAX, u64::MAX, 10));
    }
}
