//! Backoff between attempts to replace a layout.

use shoal_types::{Error, PeerId};

/// Failed attempts in a row that are each followed by another in the next tick.
const QUICK_ATTEMPTS: u32 = 25;

/// Ticks between later attempts. Data may move for hours, and in a large mesh every
/// peer asks the one that is not done.
const REST_TICKS: u64 = 10;

/// Failed attempts to replace a layout.
#[derive(Debug, Default)]
pub(super) struct TransitionBackoff {
    times: u32,
    /// The tick from which another one may be made.
    resume: u64,
    why: Option<Error>,
}

impl TransitionBackoff {
    pub(super) fn may_try(&self, tick: u64) -> bool {
        tick >= self.resume
    }

    /// The member that was not ready in the last attempt.
    pub(super) fn unready(&self) -> Option<PeerId> {
        match self.why {
            Some(Error::NotReady { peer, .. }) => Some(peer),
            _ => None,
        }
    }

    /// Notes a failed attempt. Returns whether the reason is a new one.
    pub(super) fn note(&mut self, tick: u64, why: Error) -> bool {
        self.times = self.times.saturating_add(1);
        self.resume = tick + if self.times < QUICK_ATTEMPTS { 0 } else { REST_TICKS };
        let before = self.why.replace(why);
        before.as_ref().map(kind) != self.why.as_ref().map(kind)
    }
}

/// The kind of an error and its peer. A changed number of free bytes, for example, is
/// no new reason.
fn kind(why: &Error) -> (std::mem::Discriminant<Error>, Option<PeerId>) {
    let peer = match why {
        Error::NotReady { peer, .. } | Error::DiskFull { peer, .. } | Error::DiskFailed { peer, .. } => Some(*peer),
        _ => None,
    };
    (std::mem::discriminant(why), peer)
}

#[cfg(test)]
mod tests {
    use super::*;

    const PEER: PeerId = PeerId::from_bytes([1; 32]);

    #[test]
    fn the_same_reason_is_told_once_and_what_lasts_is_tried_less_often() {
        let mut backoff = TransitionBackoff::default();
        let full = |free_bytes| Error::DiskFull { peer: PEER, free_bytes, needed_bytes: 9 };
        let unready = || Error::NotReady { peer: PEER, why: String::new() };
        assert!(backoff.may_try(0) && backoff.note(0, unready()));
        assert_eq!(backoff.unready(), Some(PEER));
        assert!(backoff.note(1, full(1)) && !backoff.note(2, full(2)));
        assert_eq!(backoff.unready(), None);
        for tick in 3..u64::from(QUICK_ATTEMPTS) - 1 {
            assert!(backoff.may_try(tick) && !backoff.note(tick, full(3)));
        }
        backoff.note(100, full(3));
        assert!(!backoff.may_try(99 + REST_TICKS) && backoff.may_try(100 + REST_TICKS));
        assert!(backoff.note(200, unready()));
    }
}
