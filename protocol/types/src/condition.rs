//! The state of a peer's disk and of the replicas on it.

use serde::{Deserialize, Serialize};

use crate::RecoveryStats;

/// Whether a disk takes new data.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
pub enum DiskState {
    #[default]
    Fine,
    /// Too full for chunks. Reads, deletes and names still work.
    Full { free_bytes: u64, needed_bytes: u64 },
    /// A sync failed. Nothing is written until the peer restarts; chunks are still read.
    Failed { why: String },
    /// The data directory was removed or replaced. Data written now could not be found again.
    Gone { why: String },
    /// Too full for new names as well. Reads still work, and removals while anything is free.
    FullForNames { free_bytes: u64, needed_bytes: u64 },
}

impl DiskState {
    /// Whether names can be written. A disk that is too full for chunks may still take them.
    pub const fn takes_names(&self) -> bool {
        matches!(self, Self::Fine | Self::Full { .. })
    }
}

/// Replicas that nothing refers to any more.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default, Serialize, Deserialize)]
#[non_exhaustive]
pub struct Garbage {
    pub chunks: u64,
    pub bytes: u64,
}

/// The progress or the result of a scrub of one peer.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default, Serialize, Deserialize)]
pub struct ScrubProgress {
    /// Copies read so far, of about `copies_held`.
    pub copies: u64,
    pub copies_held: u64,
    pub bytes: u64,
    pub bytes_held: u64,
    /// Corrupt or unreadable copies.
    pub bad: u64,
    /// How many of those were repaired, here or at their owners.
    pub mended: u64,
    pub since_ms: u64,
    /// This is the last report.
    pub is_done: bool,
}

impl ScrubProgress {
    /// The average rate in bytes per second; 0 at the start.
    pub fn bytes_per_second(&self) -> u64 {
        per_second(self.bytes, self.since_ms).unwrap_or(0)
    }
}

/// The last complete scrub of a peer.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default, Serialize, Deserialize)]
pub struct LastScrub {
    /// Wall-clock time, in ms since the epoch.
    pub ended_ms: u64,
    pub copies: u64,
    pub bytes: u64,
    pub bad: u64,
    pub mended: u64,
}

/// The state of a peer's disk and of the replicas on it.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
pub struct PeerCondition {
    pub disk: DiskState,
    pub chunks: u64,
    pub chunk_bytes: u64,
    pub free_bytes: u64,
    /// Corrupt or unreadable copies found since the peer started.
    pub bad_copies: u64,
    pub last_scrub: Option<LastScrub>,
    /// What it is sending to its owners.
    pub moving: Option<RecoveryStats>,
}

/// The rate per second; `None` if it is zero or unknown.
pub(crate) fn per_second(count: u64, ms: u64) -> Option<u64> {
    let rate = u128::from(count) * 1_000 / u128::from(ms).max(1);
    u64::try_from(rate).ok().filter(|rate| ms > 0 && *rate > 0)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_rate_is_told_once_time_has_gone_by_and_never_overflows() {
        assert_eq!(
            ScrubProgress { bytes: 3_000, since_ms: 1_500, ..ScrubProgress::default() }.bytes_per_second(),
            2_000
        );
        assert_eq!(ScrubProgress { bytes: 3_000, ..ScrubProgress::default() }.bytes_per_second(), 0);
        assert_eq!(per_second(u64::MAX, 1), None);
        assert_eq!(per_second(u64::MAX, 1_000), Some(u64::MAX));
    }
}
