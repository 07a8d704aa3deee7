//! Why one partition is not read, and when to try it again.

use std::time::{Duration, Instant};

use shoal_types::Error;

/// The pause before a partition that has failed is asked again.
pub(super) const RETRY_PAUSE: Duration = Duration::from_millis(300);

/// A shorter failure is not shown: a leader that moves causes one.
const QUIET_FAILURE_MAX: Duration = Duration::from_millis(1500);

/// Twice the default `transaction.timeout.ms` of producers.
const QUIET_TRANSACTION_MAX: Duration = Duration::from_secs(120);

#[derive(Default)]
pub(super) enum Stall {
    #[default]
    None,
    Failed {
        error: Error,
        since: Instant,
        last: Instant,
    },
    /// All further records wait for the end of a transaction that begins at this offset.
    OpenTransaction {
        offset: u64,
        since: Instant,
    },
}

impl Stall {
    /// Notes an attempt that began at `began`, and has now failed.
    pub(super) fn note_failure(&mut self, error: Error, began: Instant) {
        let since = if let Self::Failed { since, .. } = self { *since } else { began };
        *self = Self::Failed { error, since, last: Instant::now() };
    }

    pub(super) fn note_answer(&mut self, open_transaction: Option<u64>) {
        if !matches!(self, Self::OpenTransaction { offset, .. } if Some(*offset) == open_transaction) {
            *self =
                open_transaction.map_or(Self::None, |offset| Self::OpenTransaction { offset, since: Instant::now() });
        }
    }

    pub(super) fn error(&self) -> Option<&Error> {
        if let Self::Failed { error, .. } = self { Some(error) } else { None }
    }

    pub(super) fn is_paused(&self) -> bool {
        matches!(self, Self::Failed { last, .. } if last.elapsed() < RETRY_PAUSE)
    }

    /// Cause and remedy, once it has lasted long.
    pub(super) fn explain(&self, partition: &str) -> Option<String> {
        match self {
            Self::None => None,
            Self::Failed { error, since, .. } => (since.elapsed() > QUIET_FAILURE_MAX).then(|| {
                let text = format!("partition {partition} waits while others are read: {error}; {}", error.hint());
                text.trim_end_matches("; ").to_owned()
            }),
            Self::OpenTransaction { offset, since } => (since.elapsed() > QUIET_TRANSACTION_MAX).then(|| {
                format!(
                    "partition {partition} waits for a transaction that is open since offset {offset}; \
                     let its producer commit or abort, or find it with kafka-transactions.sh"
                )
            }),
        }
    }
}
