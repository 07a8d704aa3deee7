//! Divides the calls of a turn among several runs of the actor's code.

use std::collections::BTreeSet;
use std::time::Duration;

use shoal_types::Error;

use super::{BatchSource, Origin, Turn};
use crate::{Call, Outcome, SenderId};

/// A run of the code begins no further call after this time, so that a timeout applies to one call.
pub const RUN_SLICE: Duration = Duration::from_millis(500);

/// A run begins no further call after replies of so many bytes, and a turn no further batch.
pub const RUN_REPLY_BYTES: usize = 8 << 20;

/// The outcomes that a turn has so far. It skips the letters that follow an unreadable one from the same sender.
#[derive(Debug)]
pub struct Progress<'a> {
    turn: &'a Turn,
    outcomes: Vec<Outcome>,
    blocked: BTreeSet<&'a SenderId>,
    reply_bytes: usize,
    is_removed: bool,
}

impl<'a> Progress<'a> {
    pub fn new(turn: &'a Turn) -> Self {
        Self { turn, outcomes: Vec::new(), blocked: BTreeSet::new(), reply_bytes: 0, is_removed: false }
    }

    /// Returns at most `limit` calls for the next run. There are none once the turn is complete.
    pub fn next_calls(&self, limit: usize) -> &'a [Call] {
        let first = self.outcomes.len();
        if self.is_removed || self.reply_bytes >= RUN_REPLY_BYTES && self.begins_batch(first) {
            return &[];
        }
        let count = (first..self.turn.calls.len()).take(limit).take_while(|at| !self.is_blocked(*at)).count();
        &self.turn.calls[first..first + count]
    }

    /// Whether a run has answered the first of its calls, in order, and has stopped where it must.
    pub fn is_valid_run(calls: &[Call], outcomes: &[Outcome]) -> bool {
        match outcomes.split_last() {
            None => calls.is_empty(),
            Some((_, earlier)) => outcomes.len() <= calls.len() && !earlier.iter().any(Outcome::ends_run),
        }
    }

    /// Adds the outcomes of a [valid run](Self::is_valid_run).
    pub fn record(&mut self, outcomes: Vec<Outcome>) {
        for outcome in outcomes {
            self.blocked.extend(self.sender_of(self.outcomes.len()).filter(|_| outcome.is_unreadable));
            self.reply_bytes += outcome.reply_bytes();
            self.is_removed |= outcome.effects.removes_actor;
            self.outcomes.push(outcome);
        }
        while self.is_blocked(self.outcomes.len()) {
            self.outcomes.push(Outcome::unreadable(Error::Cancelled));
        }
    }

    pub fn into_outcomes(self) -> Vec<Outcome> {
        self.outcomes
    }

    fn begins_batch(&self, at: usize) -> bool {
        self.turn.batches.iter().any(|source| matches!(source, Ok(BatchSource::Run { calls, .. }) if calls.start == at))
    }

    fn is_blocked(&self, at: usize) -> bool {
        self.sender_of(at).is_some_and(|sender| self.blocked.contains(sender))
    }

    fn sender_of(&self, at: usize) -> Option<&'a SenderId> {
        match &self.turn.origins.get(at)?.1 {
            Origin::Letter { sender, .. } => Some(sender),
            Origin::Client | Origin::Alarm(_) | Origin::Job(_) | Origin::Retry { .. } => None,
        }
    }
}
