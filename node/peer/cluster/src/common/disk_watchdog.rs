//! Detects a disk that hangs, by counting the ticks for which calls to it are pending.
//!
//! It counts ticks and reads no clock, so a process that was suspended does not blame its disk.

use std::collections::BTreeMap;

/// A kind of call hangs if none has returned for so many ticks while one was pending.
const SILENT_TICKS: u64 = 7;

/// It also hangs if one call is pending for so many ticks. Others may be served from a cache meanwhile.
const PENDING_TICKS: u64 = 20;

/// The kinds of calls to the store. Each may hang while the others work.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum DiskCall {
    /// Reads a chunk, or looks it up.
    ChunkRead,
    /// Stores a chunk.
    ChunkWrite,
    /// Reads registers or notes.
    RegisterRead,
    /// Stores registers or notes.
    RegisterWrite,
    /// Asks for the state and the free space of the disk.
    Status,
}

impl DiskCall {
    pub(super) const COUNT: usize = Self::Status as usize + 1;

    /// The cause to report while such calls hang.
    pub(super) fn hang(self) -> &'static str {
        match self {
            Self::ChunkRead => "it hangs when chunks are read",
            Self::ChunkWrite => "it hangs when chunks are written",
            Self::RegisterRead => "it hangs when names are read",
            Self::RegisterWrite => "it hangs when names are written",
            Self::Status => "it hangs when it is asked for its state",
        }
    }
}

/// The pending calls to one disk.
#[derive(Default)]
pub(super) struct DiskWatchdog {
    ticks: u64,
    last_number: u64,
    kinds: BTreeMap<DiskCall, PendingCalls>,
}

#[derive(Default)]
struct PendingCalls {
    /// The tick at which each began, by its number.
    began: BTreeMap<u64, u64>,
    /// The tick at which a call last returned.
    returned: u64,
    /// The last call before a hang was detected. The hang lasts until all calls up to this one have returned, so a
    /// write that was given up cannot land after its retry.
    overdue_up_to: u64,
}

impl PendingCalls {
    fn hangs(&self) -> bool {
        self.began.keys().next().is_some_and(|oldest| *oldest <= self.overdue_up_to)
    }
}

impl DiskWatchdog {
    /// Registers a call, and returns its number.
    pub(super) fn begin(&mut self, call: DiskCall) -> u64 {
        self.last_number += 1;
        self.kinds.entry(call).or_default().began.insert(self.last_number, self.ticks);
        self.last_number
    }

    pub(super) fn end(&mut self, call: DiskCall, number: u64) {
        let pending = self.kinds.entry(call).or_default();
        pending.began.remove(&number);
        pending.returned = self.ticks;
    }

    pub(super) fn tick(&mut self) {
        self.ticks += 1;
        for pending in self.kinds.values_mut() {
            let Some(oldest) = pending.began.values().next().copied() else { continue };
            let is_silent = self.ticks - oldest.max(pending.returned) >= SILENT_TICKS;
            if is_silent || self.ticks - oldest >= PENDING_TICKS {
                pending.overdue_up_to = self.last_number;
            }
        }
    }

    pub(super) fn hangs(&self, call: DiskCall) -> bool {
        self.kinds.get(&call).is_some_and(PendingCalls::hangs)
    }

    /// The first kind of call that hangs.
    pub(super) fn hanging(&self) -> Option<DiskCall> {
        self.kinds.iter().find(|(_, pending)| pending.hangs()).map(|(call, _)| *call)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_hang_concerns_one_kind_of_call_and_lasts_until_all_overdue_calls_have_returned() {
        let mut watchdog = DiskWatchdog::default();
        (0..100).for_each(|_| watchdog.tick());
        let first = watchdog.begin(DiskCall::RegisterWrite);
        (1..SILENT_TICKS).for_each(|_| watchdog.tick());
        assert_eq!(watchdog.hanging(), None, "idle time does not count");
        let second = watchdog.begin(DiskCall::RegisterWrite);
        watchdog.tick();
        assert!(!watchdog.hangs(DiskCall::RegisterRead));
        watchdog.end(DiskCall::RegisterWrite, first);
        assert_eq!(watchdog.hanging(), Some(DiskCall::RegisterWrite));
        watchdog.end(DiskCall::RegisterWrite, second);
        assert_eq!(watchdog.hanging(), None);
    }

    #[test]
    fn a_disk_that_makes_progress_gets_more_time() {
        let mut watchdog = DiskWatchdog::default();
        watchdog.begin(DiskCall::ChunkRead);
        for _ in 0..PENDING_TICKS {
            assert_eq!(watchdog.hanging(), None);
            let cached = watchdog.begin(DiskCall::ChunkRead);
            watchdog.end(DiskCall::ChunkRead, cached);
            watchdog.tick();
        }
        assert!(watchdog.hangs(DiskCall::ChunkRead));
    }
}
