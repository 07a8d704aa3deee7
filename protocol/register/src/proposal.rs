//! One operation on a register, from its first message to its end.

mod attempt;
mod backoff;
mod chain;
mod outcome;
mod phase;
mod quorum_read;
mod round;

use std::collections::{BTreeMap, BTreeSet};

use bytes::Bytes;
use shoal_types::{AcceptReply, Ballot, PeerId, PrepareReply, RegisterReply};

use crate::quorum::Quorum;
use attempt::Attempts;
pub use attempt::IsBuiltOn;
pub use chain::ChosenValue;
pub use outcome::{Action, Decision, Ending, Failure, Outcome};
use phase::{AcceptPhase, Phase, PreparePhase};

/// One operation on one register.
///
/// `change` gets the current value and decides what becomes of it. It may be called again
/// in a later round with another value, and must then decide afresh: it has no effect of
/// its own.
///
/// A value is written at most once. If a round ends in the middle, the next one finds out
/// whether the value was committed before it asks `change` again. If that cannot be
/// determined the end is [`Failure::Unknown`]: a second write could undo what others did
/// in between. `docs/design/consensus.md` has the proof. So a value that must be told from
/// every other writer's contains something unique (a time, a random number). A caller that
/// gets `Unknown` and tries again starts a new operation, whose `change` may find its own
/// value.
///
/// # Cost
///
/// Two round trips with one sync each. A read or refusal costs one round trip if a quorum
/// reports the same newest ballot, and no sync if it began
/// [with a quorum read](Proposal::with_quorum_read). If the first ballot is too low, one
/// round trip more: start [above](Proposal::above) what is known.
pub struct Proposal<C> {
    me: PeerId,
    quorum: Quorum,
    acceptors: BTreeSet<PeerId>,
    change: C,
    random: u64,
    /// The ballot of the present round.
    ballot: Ballot,
    /// The highest ballot that acceptors have reported.
    seen: Ballot,
    /// Counts the phases, so that an answer to an earlier one is recognised.
    step: u32,
    /// The step in which each acceptor answered last.
    answered: BTreeMap<PeerId, u32>,
    /// The acceptors whose last request was answered, even if its phase was over by then.
    reachable: BTreeSet<PeerId>,
    phase: Phase,
    attempts: Attempts,
    conflicts: u32,
    losses: u32,
    /// Every ballot is below this.
    ceiling: u64,
    /// Whether the last round was lost to other proposers.
    was_refused: bool,
    has_slot: bool,
    reads_first: bool,
    reads_on_retry: bool,
    is_built_on: IsBuiltOn,
    /// What a quorum has accepted from this proposal.
    chosen: Option<ChosenValue>,
    /// An injected bug: a newer value rules out an attempt before a quorum holds it.
    #[cfg(test)]
    buries_too_early: bool,
}

impl<C: FnMut(Option<&Bytes>) -> Decision> Proposal<C> {
    /// Rounds that may be lost to other proposers. With the backoff below that is some ten
    /// seconds of contention; less where the backoff is short.
    pub const CONFLICTS_MAX: u32 = 16;

    /// Rounds that may be lost to missing acceptors.
    pub const LOSSES_MAX: u32 = 2;

    /// The bound of the first backoff. Each later one is twice as long.
    pub const BACKOFF_MS_MIN: u64 = 8;

    /// The longest backoff.
    pub const BACKOFF_MS_MAX: u64 = 1000;

    /// The longest backoff of a proposal that holds a slot, or that reads before it tries
    /// again and so disturbs nobody.
    pub const SHORT_BACKOFF_MS_MAX: u64 = 64;

    /// The longest backoff while an attempt is in doubt: the longer it waits, the less the
    /// values of other writers show.
    pub const DOUBT_BACKOFF_MS_MAX: u64 = 16;

    /// How far above the highest known ballot a proposal with a slot tries again: above
    /// what others have proposed since.
    pub const TURN_STEP: u64 = 16;

    /// How long a read waits for more answers if a quorum has answered and does not agree:
    /// usually a write is just being made.
    pub const DIVIDED_MS: u64 = 10;

    /// An operation proposed by `me` to the acceptors in `groups`. A quorum is a majority
    /// of each. `random` seeds the backoff, which must differ between proposers.
    pub fn new(me: PeerId, groups: Vec<Vec<PeerId>>, random: u64, change: C) -> Self {
        let quorum = Quorum::new(groups);
        Self {
            me,
            acceptors: quorum.everyone(),
            quorum,
            change,
            random,
            ballot: Ballot::ZERO,
            seen: Ballot::ZERO,
            step: 0,
            answered: BTreeMap::new(),
            reachable: BTreeSet::new(),
            phase: Phase::Waiting,
            attempts: Attempts::default(),
            conflicts: 0,
            losses: 0,
            ceiling: u64::MAX,
            was_refused: false,
            has_slot: false,
            reads_first: false,
            reads_on_retry: false,
            is_built_on: |_, _, _| None,
            chosen: None,
            #[cfg(test)]
            buries_too_early: false,
        }
    }

    /// Begins with a read that promises nothing, for an operation that mostly changes
    /// nothing. If a quorum agrees on its value, `change` gets that. Unless it wants to
    /// write, the operation is then over.
    pub fn with_quorum_read(mut self) -> Self {
        self.reads_first = true;
        self
    }

    /// Reads before each try but the first. A refused proposal usually finds that others
    /// have changed what its condition was about, and so disturbs nobody. While an attempt
    /// is in doubt it continues to read, for as long as its owner allows.
    pub fn with_quorum_read_on_retry(mut self) -> Self {
        self.reads_on_retry = true;
        self
    }

    /// Sets the function that tells whether the current value was built on an earlier one.
    /// The proposal then knows whether an attempt in doubt was committed, even if others
    /// have replaced its value since.
    pub fn with_lineage(mut self, is_built_on: IsBuiltOn) -> Self {
        self.is_built_on = is_built_on;
        self
    }

    /// Begins above `seen`, for example what this peer's own acceptor promised last. That
    /// saves a round trip.
    ///
    /// When acceptors are replaced it is necessary. An old acceptor may have been
    /// unreachable during the handover, and return among the new ones with a value that no
    /// majority ever accepted. Its ballot must be below all that the new ones have
    /// accepted. So all proposals to a set of acceptors begin above a floor that no
    /// proposal to an earlier set can reach.
    pub fn above(mut self, seen: Ballot) -> Self {
        self.seen = self.seen.max(seen);
        self
    }

    /// Ends the operation rather than use a ballot whose counter is `ceiling` or more: those
    /// belong to the next set of acceptors. The end is [`Failure::Contended`] or
    /// [`Failure::Unknown`].
    pub fn end_below(&mut self, ceiling: u64) {
        self.ceiling = ceiling;
    }

    /// The first messages. Call it once, before anything else.
    pub fn start(&mut self) -> Vec<Action> {
        if self.reads_first { self.read() } else { self.prepare() }
    }

    /// The answer of `from` to what was sent in `step`. Late and repeated answers are
    /// harmless.
    pub fn on_reply(&mut self, step: u32, from: PeerId, reply: RegisterReply) -> Vec<Action> {
        self.reachable.insert(from);
        if let RegisterReply::Prepare(PrepareReply::Conflict { seen })
        | RegisterReply::Accept(AcceptReply::Conflict { seen, .. }) = &reply
        {
            self.seen = self.seen.max(*seen);
        }
        if let RegisterReply::Accept(AcceptReply::Conflict { accepted, .. }) = &reply {
            self.attempts.refused(step, from, *accepted);
        }
        if !self.awaits(step, from) {
            return Vec::new();
        }
        self.answered.insert(from, step);
        match (&mut self.phase, reply) {
            (Phase::Reading(phase), RegisterReply::Read { accepted, value }) => {
                phase.holds(from, accepted, value);
                return self.check_read();
            }
            (Phase::Reading(phase), _) => {
                phase.lost(from);
                return self.check_read();
            }
            (Phase::Preparing(phase), RegisterReply::Prepare(PrepareReply::Promised { accepted, value }))
                if accepted < self.ballot =>
            {
                phase.promised.insert(from, accepted);
                if phase.newest.as_ref().is_none_or(|(newest, _)| accepted > *newest) {
                    phase.newest = Some((accepted, value));
                }
                if self.quorum.reached(|peer| phase.promised.contains_key(peer)) {
                    return self.decide();
                }
            }
            (Phase::Accepting(phase), RegisterReply::Accept(AcceptReply::Accepted)) => {
                phase.accepted.insert(from);
                if self.quorum.reached(|peer| phase.accepted.contains(peer)) {
                    let outcome = phase.outcome.clone();
                    self.chosen = Some(ChosenValue { ballot: self.ballot, value: phase.value.clone() });
                    return self.end(Action::Done(outcome));
                }
            }
            (Phase::Preparing(PreparePhase { missing, .. }), RegisterReply::Prepare(PrepareReply::Conflict { .. }))
            | (Phase::Accepting(AcceptPhase { missing, .. }), RegisterReply::Accept(AcceptReply::Conflict { .. })) => {
                missing.refused.insert(from);
            }
            // No acceptor answers like this: it counts as no answer.
            (Phase::Preparing(PreparePhase { missing, .. }) | Phase::Accepting(AcceptPhase { missing, .. }), _) => {
                missing.lost.insert(from);
            }
            (Phase::Waiting | Phase::Over, _) => {}
        }
        self.check_round()
    }

    /// No answer of `from` to what was sent in `step` will come: it is unreachable, refused
    /// the layout, or took too long.
    pub fn on_failure(&mut self, step: u32, from: PeerId) -> Vec<Action> {
        self.reachable.remove(&from);
        if !self.awaits(step, from) {
            return Vec::new();
        }
        match &mut self.phase {
            Phase::Reading(phase) => {
                phase.lost(from);
                self.check_read()
            }
            Phase::Preparing(PreparePhase { missing, .. }) | Phase::Accepting(AcceptPhase { missing, .. }) => {
                missing.lost.insert(from);
                self.check_round()
            }
            Phase::Waiting | Phase::Over => Vec::new(),
        }
    }

    /// The time of an [`Action::Retry`] has passed.
    pub fn on_retry(&mut self) -> Vec<Action> {
        match self.phase {
            Phase::Waiting if self.reads_on_retry => self.read(),
            Phase::Waiting | Phase::Reading(_) => self.prepare(),
            Phase::Preparing(_) | Phase::Accepting(_) | Phase::Over => Vec::new(),
        }
    }

    /// Continues among other acceptors, because the layout has changed. What was sent to
    /// the old ones stays in doubt and is resolved as in any later round. A new proposal
    /// would not know of it, and could write a second time what others have built on.
    ///
    /// `floor` is above every ballot of the old acceptors, as in [`Proposal::above`].
    pub fn reconfigure(&mut self, groups: Vec<Vec<PeerId>>, floor: Ballot) -> Vec<Action> {
        self.seen = self.seen.max(floor);
        self.quorum = Quorum::new(groups);
        self.acceptors = self.quorum.everyone();
        self.conflicts = 0;
        self.losses = 0;
        self.prepare()
    }

    /// The rounds that were lost to missing acceptors count no more: its owner knows that they are only slow.
    pub fn forgive_losses(&mut self) {
        self.losses = 0;
    }

    /// Forgets what it has sent: an injected bug, to test that checkers find it.
    pub fn forget(&mut self) {
        self.attempts = Attempts::default();
    }

    /// Whether a value of this operation was sent to acceptors and may be, or become, the
    /// register's.
    pub fn in_doubt(&self) -> bool {
        !self.attempts.is_empty()
    }

    /// Whether its last wait was caused by other proposers, not by missing acceptors or a
    /// first ballot that was too low.
    pub fn was_refused(&self) -> bool {
        self.was_refused
    }

    /// Other proposers give way to this one from now on, as far as they know of its slot.
    /// The others learn of it when they are refused, so it waits for short times only.
    pub fn begin_slot(&mut self) {
        self.has_slot = true;
        self.conflicts = 0;
    }

    /// It gives way like any other from now on.
    pub fn end_slot(&mut self) {
        self.has_slot = false;
    }

    /// The highest ballot that it has seen or used.
    pub fn highest_ballot(&self) -> Ballot {
        self.seen.max(self.ballot)
    }

    /// The failure to report when its owner gives up waiting, if too few acceptors have
    /// answered in this phase and the one before. Unresponsive acceptors take all the time
    /// there is, while dead ones end a round at once.
    pub fn lacks_quorum(&self) -> Option<Failure> {
        let has_answered = |peer: &PeerId| self.answered.get(peer).is_some_and(|step| step + 1 >= self.step);
        if self.in_doubt() || self.quorum.reached(has_answered) {
            return None;
        }
        let (answered, needed) = self.quorum.shortest(has_answered);
        Some(Failure::NoQuorum { answered, needed })
    }

    fn awaits(&self, step: u32, from: PeerId) -> bool {
        step == self.step && self.acceptors.contains(&from) && self.phase.awaits(&from)
    }
}

/// Injected bugs, to test that the simulation finds them.
#[cfg(test)]
impl<C> Proposal<C> {
    pub(crate) fn with_quorums_of_one(mut self) -> Self {
        self.quorum.of_one = true;
        self
    }

    pub(crate) fn that_buries_too_early(mut self) -> Self {
        self.buries_too_early = true;
        self
    }

    pub(crate) fn that_reads_the_newest_answer(mut self) -> Self {
        self.quorum.of_answers = true;
        self
    }
}

#[cfg(test)]
mod tests;
