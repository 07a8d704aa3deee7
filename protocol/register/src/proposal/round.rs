//! A round: prepare, decide, accept.

use std::collections::BTreeSet;

use bytes::Bytes;
use shoal_types::{Ballot, RegisterOp};

use super::Proposal;
use super::attempt::{Attempt, AttemptOutcome, Attempts};
use super::outcome::{Action, Decision, Ending, Failure, Outcome};
use super::phase::{AcceptPhase, MissingAcceptors, Phase, PreparePhase};

impl<C: FnMut(Option<&Bytes>) -> Decision> Proposal<C> {
    pub(super) fn prepare(&mut self) -> Vec<Action> {
        let step = if self.has_slot && self.conflicts > 0 { Self::TURN_STEP } else { 1 };
        let counter = self.highest_ballot().counter.saturating_add(step);
        if counter >= self.ceiling {
            let failure = Failure::Contended { rounds: self.conflicts };
            let failure = if self.in_doubt() { Failure::Unknown } else { failure };
            return self.end(Action::Failed(failure));
        }
        self.ballot = Ballot { counter, proposer: self.me };
        self.phase = Phase::Preparing(PreparePhase::default());
        let sends = self.send(&RegisterOp::Prepare { ballot: self.ballot });
        if sends.is_empty() { self.check_round() } else { sends }
    }

    /// A quorum has promised: decides what to write.
    pub(super) fn decide(&mut self) -> Vec<Action> {
        let Phase::Preparing(phase) = &mut self.phase else { return Vec::new() };
        let (newest, value) = phase.newest.take().unwrap_or((Ballot::ZERO, None));
        // If a quorum holds the newest value, it is committed: every later proposal finds
        // it in its own quorum. A write that was complete before this operation began
        // would have been found here. So a read need not write the value back. The same
        // holds if a quorum has accepted nothing at all.
        let committed = self.quorum.reached(|peer| phase.promised.get(peer) == Some(&newest));
        #[cfg(test)]
        let committed = committed || self.buries_too_early && !self.attempts.is_empty();
        let outcome = match self.attempts.outcome(newest, value.as_ref(), self.is_built_on) {
            AttemptOutcome::Written(value) => Outcome { value, ending: Ending::Written },
            AttemptOutcome::Unknown => return self.end(Action::Failed(Failure::Unknown)),
            AttemptOutcome::NotYet => {
                if committed && self.attempts.are_up_to(newest) {
                    self.attempts = Attempts::default();
                }
                let ending = match (self.change)(value.as_ref()) {
                    Decision::Write(new) => return self.write(value, new),
                    Decision::Leave => Ending::Left,
                    Decision::Refuse => Ending::Refused,
                };
                Outcome { value: value.clone(), ending }
            }
        };
        // Only a newer value that a quorum has accepted rules out an attempt in doubt: then
        // even a read has to write.
        if committed && self.attempts.are_up_to(newest) {
            self.end(Action::Done(outcome))
        } else {
            self.accept(value, outcome)
        }
    }

    /// Writes what `change` has made of `before`.
    pub(super) fn write(&mut self, before: Option<Bytes>, value: Option<Bytes>) -> Vec<Action> {
        let sends = self.accept(value.clone(), Outcome { value: value.clone(), ending: Ending::Written });
        let (step, ballot, open) = (self.step, self.ballot, self.acceptors.clone());
        self.attempts.begin(Attempt { step, ballot, before, value, open });
        sends
    }

    fn accept(&mut self, value: Option<Bytes>, outcome: Outcome) -> Vec<Action> {
        let sends = self.send(&RegisterOp::Accept { ballot: self.ballot, value: value.clone() });
        let missing = MissingAcceptors::default();
        self.phase = Phase::Accepting(AcceptPhase { outcome, value, accepted: BTreeSet::new(), missing });
        sends
    }

    pub(super) fn send(&mut self, op: &RegisterOp) -> Vec<Action> {
        self.step += 1;
        self.acceptors.iter().map(|to| Action::Send { step: self.step, to: *to, op: op.clone() }).collect()
    }

    /// Ends the round if too few acceptors are left for a quorum.
    pub(super) fn check_round(&mut self) -> Vec<Action> {
        let (missing, is_preparing) = match &self.phase {
            Phase::Preparing(phase) => (&phase.missing, true),
            Phase::Accepting(phase) => (&phase.missing, false),
            Phase::Waiting | Phase::Reading(_) | Phase::Over => return Vec::new(),
        };
        if self.quorum.reached(|peer| !missing.has(peer)) {
            return Vec::new();
        }
        let (answered, needed) =
            self.quorum.shortest(|peer| self.reachable.contains(peer) && !missing.lost.contains(peer));
        let is_refused = !missing.refused.is_empty();
        let failure = if is_refused {
            self.conflicts += 1;
            (self.conflicts > Self::CONFLICTS_MAX).then_some(Failure::Contended { rounds: self.conflicts })
        } else {
            self.losses += 1;
            (self.losses > Self::LOSSES_MAX).then_some(Failure::NoQuorum { answered, needed })
        };
        match failure {
            // A later value shows the outcome. The owner limits how long that may take.
            Some(Failure::Contended { .. }) if self.in_doubt() && self.reads_on_retry && self.may_be_shown() => {
                self.wait(is_refused)
            }
            Some(_) if self.in_doubt() => self.end(Action::Failed(Failure::Unknown)),
            Some(failure) => self.end(Action::Failed(failure)),
            // The first ballot is a guess: its refusal reports a higher one, and does not
            // mean that there is another writer.
            None if is_preparing && self.conflicts == 1 && self.losses == 0 => self.prepare(),
            None => self.wait(is_refused),
        }
    }

    fn may_be_shown(&self) -> bool {
        self.attempts.may_be_shown(Self::CONFLICTS_MAX as usize, self.is_built_on)
    }

    fn wait(&mut self, was_refused: bool) -> Vec<Action> {
        self.was_refused = was_refused;
        self.phase = Phase::Waiting;
        vec![Action::Retry { after_ms: self.backoff_ms() }]
    }

    pub(super) fn end(&mut self, last: Action) -> Vec<Action> {
        self.phase = Phase::Over;
        vec![last]
    }
}
