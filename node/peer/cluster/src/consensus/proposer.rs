//! Runs a proposal: sends what a [`Proposal`] decides, and reports the answers to it.

use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use futures::StreamExt;
use futures::channel::mpsc;
use futures::future::{Either, select};
use parking_lot::Mutex;
use shoal_messages::{Request, Response};
use shoal_register::{Action, Decision, Failure, IsBuiltOn, Outcome, Proposal};
use shoal_types::{Ballot, Error, ErrorCode, LayoutId, PeerId, RegisterKey, Result};

use crate::common::fault_injection::InjectedBug;
use crate::common::patience::Patience;
use crate::common::timestamp::Timestamp;
use crate::consensus::Consensus;
use crate::consensus::contention::{self, Slot};

/// The acceptors of a register under a layout. A quorum is a majority of each group.
pub struct Acceptors {
    /// One of the present layout, and while it is joint one of that before.
    pub groups: Vec<Vec<PeerId>>,
    /// Sent with each request. An acceptor with another layout refuses.
    pub layout: LayoutId,
}

/// The highest ballot that proposals of this peer have seen under a layout. A proposal
/// that starts above it is not rejected by the horizon of an acceptor that deleted
/// other registers.
#[derive(Default)]
pub(crate) struct BallotHint(Mutex<Option<(LayoutId, Ballot)>>);

impl BallotHint {
    /// Only ballots in the lower half of a version's range are passed on to other
    /// registers, so that a mesh cannot use up the range.
    const COUNTER_MAX: u64 = 1 << 31;

    /// The ballot above which a proposal under that layout starts.
    fn above(&self, layout: LayoutId) -> Ballot {
        let seen = self.0.lock().filter(|(known, _)| *known == layout);
        seen.map_or(floor(layout), |(_, seen)| seen.max(floor(layout)))
    }

    fn note(&self, layout: LayoutId, seen: Ballot) {
        let mut known = self.0.lock();
        let is_in_range = seen.counter.saturating_sub(floor(layout).counter) < Self::COUNTER_MAX;
        let is_later = known.is_none_or(|(of, known)| of != layout || known < seen);
        if is_in_range && is_later {
            *known = Some((layout, seen));
        }
    }
}

/// How an operation begins.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum ProposalStart {
    /// Reads first, for an operation that mostly changes nothing.
    Reading,
    /// Prepares at once, for a write that depends on an earlier read. If rejected, it
    /// asks whether the condition still holds, and what became of its own attempt.
    Racing,
    /// Like [`ProposalStart::Racing`], but skips the prepare phase after this peer's own write.
    Chained,
    /// Prepares first, and waits for a slot if the register is contended.
    Preparing,
    /// Prepares at once: the caller holds a slot ([`Slot`]).
    WithSlot,
}

/// How an operation is proposed.
pub struct ProposalOptions {
    /// The first message.
    pub begin: ProposalStart,
    /// Tells whether a value continues one that this operation wrote.
    pub is_built_on: IsBuiltOn,
}

impl Consensus {
    /// Runs one operation on a register. If the layout changes meanwhile, it continues
    /// among the acceptors that `moved` gives; without `moved` it ends with
    /// `StaleLayout`.
    pub async fn propose(
        self: &Arc<Self>,
        key: RegisterKey,
        acceptors: Acceptors,
        moved: Option<&(dyn Fn() -> Result<Acceptors> + Send + Sync)>,
        ProposalOptions { begin, is_built_on }: ProposalOptions,
        change: impl FnMut(Option<&Bytes>) -> Decision + Send,
    ) -> Result<Outcome> {
        // Every stored timestamp passes through here. Layouts contain none.
        if !matches!(key, RegisterKey::Layout(..)) && self.check_clock().await && begin != ProposalStart::Reading {
            return Err(self.not_ready("it has just corrected its clock to the members' time"));
        }
        let Acceptors { groups, layout } = acceptors;
        let above = self.highest_ballot.above(layout);
        let proposal = Proposal::new(self.me, self.groups_to_ask(groups), self.random(), change);
        let mut proposal = proposal.above(above).with_lineage(is_built_on);
        match begin {
            ProposalStart::Reading => proposal = proposal.with_quorum_read(),
            ProposalStart::Racing | ProposalStart::Chained => proposal = proposal.with_quorum_read_on_retry(),
            ProposalStart::Preparing | ProposalStart::WithSlot => {}
        }
        proposal.end_below(ceiling(layout));
        let mut refusal = None;
        let result = self.drive(&key, layout, moved, begin, &mut proposal, &mut refusal).await;
        let result = match (&result, proposal.lacks_quorum()) {
            (Err(Error::Timeout { .. }), Some(failure)) => Err(failed(&key, failure)),
            _ => result,
        };
        match (result, refusal) {
            // The acceptors answered, and could not write.
            (Err(Error::NoQuorum { .. }), Some(refusal)) => Err(refusal),
            (Err(ref doubt @ Error::Conflict { ref name, .. }), Some(refusal)) if doubt.is_in_doubt() => {
                Err(in_doubt(name.clone(), &format!("{refusal}; {}", refusal.hint())))
            }
            (result, _) => result,
        }
    }

    /// The time limit of an operation, unless its acceptors are only slow. It is shorter than the time for which a
    /// tombstone is kept, so that an unknown outcome can be resolved until the
    /// operation is over.
    pub(super) fn operation_limit(&self) -> Duration {
        self.config.timing.name.min(self.config.timing.grace / 2)
    }

    async fn drive(
        self: &Arc<Self>,
        key: &RegisterKey,
        mut layout: LayoutId,
        moved: Option<&(dyn Fn() -> Result<Acceptors> + Send + Sync)>,
        begin: ProposalStart,
        proposal: &mut Proposal<impl FnMut(Option<&Bytes>) -> Decision + Send>,
        refusal: &mut Option<Error>,
    ) -> Result<Outcome> {
        let (clock, limit, began) = (&self.ports.clock, self.operation_limit(), Timestamp::now(self));
        let (mut until, mut alarm) = (clock.now() + limit, clock.sleep(limit));
        // A layout is not waited for: its manager tries again by itself.
        let are_alive = || moved.is_some_and(|now| now().is_ok_and(|it| self.has_live_majorities(&it.groups)));
        let (mut patience, mut late_acceptor, mut doubted_since) = (Patience::new(self), None, None);
        let mut is_round_late = false;
        let (answers, mut incoming) = mpsc::unbounded();
        let (mut stale, mut is_stale) = (None, false);
        // Proposals for a layout do not queue.
        let queues = matches!(begin, ProposalStart::Reading | ProposalStart::Preparing);
        let mut slots_left = if moved.is_some() && queues { SLOTS_MAX } else { 0 };
        let begun = |own| HeldSlot { until: self.ports.clock.now() + contention::SLOT_TIME, _own: own };
        let mut slot = match begin {
            ProposalStart::Preparing if slots_left > 0 => {
                self.slot_if_contended(key).await.map(|slot| begun(Some(slot)))
            }
            ProposalStart::WithSlot => Some(begun(None)),
            ProposalStart::Reading | ProposalStart::Racing | ProposalStart::Chained | ProposalStart::Preparing => None,
        };
        if slot.is_some() {
            proposal.begin_slot();
        }
        let is_chained = begin == ProposalStart::Chained;
        let mut actions = match is_chained.then(|| self.chains.take(key, layout)).flatten() {
            Some(chosen) => proposal.start_after(chosen),
            None => proposal.start(),
        };
        loop {
            self.highest_ballot.note(layout, proposal.highest_ballot());
            for action in actions {
                match action {
                    Action::Send { step, to, op } => {
                        let (consensus, answers, key) = (self.clone(), answers.clone(), key.clone());
                        let call_limit = patience.call_limit;
                        consensus.clone().spawn("register op", async move {
                            let request = Request::Register { layout, key, op };
                            let answer = consensus.call_within(to, request, call_limit).await;
                            let _ = answers.unbounded_send(Event::Answer(step, to, answer));
                        });
                    }
                    Action::Retry { mut after_ms } => {
                        if std::mem::take(&mut is_round_late) && !proposal.was_refused() && are_alive() {
                            patience.extend(self);
                            proposal.forgive_losses();
                            after_ms = after_ms.max(self.config.timing.tick.as_millis() as u64);
                        }
                        let (consensus, answers, key) = (self.clone(), answers.clone(), key.clone());
                        if slot.as_ref().is_some_and(|slot| consensus.ports.clock.now() >= slot.until) {
                            proposal.end_slot();
                            slot = None;
                        }
                        let takes_slot = slot.is_none() && proposal.was_refused() && slots_left > 0;
                        slots_left -= u32::from(takes_slot);
                        consensus.clone().spawn("register retry", async move {
                            let slot = if takes_slot { consensus.slot_after_conflict(&key).await } else { None };
                            let got_none = takes_slot && slot.is_none();
                            if slot.is_none() {
                                consensus.ports.clock.sleep(Duration::from_millis(after_ms)).await;
                            }
                            let _ = answers.unbounded_send(Event::Retry { slot, got_none });
                        });
                    }
                    Action::Done(outcome) => {
                        if let Some(chosen) = proposal.take_chosen().filter(|_| is_chained) {
                            self.chains.remember(key, layout, chosen, self.ports.clock.now());
                        }
                        return Ok(outcome);
                    }
                    Action::Failed(failure) => match (stale.take(), moved) {
                        (Some(_), Some(_)) => is_stale = true,
                        (Some(stale), None) => return Err(stale),
                        (None, _) => return Err(failed(key, failure)),
                    },
                }
            }
            doubted_since = proposal.in_doubt().then(|| doubted_since.unwrap_or_else(|| clock.now()));
            if let (true, Some(moved)) = (std::mem::take(&mut is_stale), moved) {
                self.ports.clock.sleep(self.config.timing.tick).await;
                let next = moved()?;
                layout = next.layout;
                if self.has_injected(InjectedBug::ForgetsOwnWrite) {
                    proposal.forget();
                }
                proposal.end_below(ceiling(layout));
                actions = proposal.reconfigure(self.groups_to_ask(next.groups), floor(layout));
                continue;
            }
            let event = match select(incoming.next(), &mut alarm).await {
                Either::Left((event, _)) => event,
                Either::Right(_) => None,
            };
            let now = clock.now();
            // The monotonic clock may have stopped while the machine slept.
            let has_slept = began.age(self) > self.config.timing.grace / 2;
            if event.is_none() || now > until || has_slept {
                let is_slow = !has_slept && !proposal.was_refused() && are_alive();
                // A value is never sent for longer than the usual limit after it was decided.
                let is_stale = doubted_since.is_some_and(|since| now >= since + limit);
                if !is_slow || is_stale || patience.is_over(self) {
                    return Err(match is_slow && !proposal.in_doubt() {
                        true => self.too_busy(late_acceptor.unwrap_or(self.me)),
                        false => Error::Timeout { what: format!("'{key}'"), ms: limit.as_millis() as u64 },
                    });
                }
                (until, alarm) = (now + self.config.timing.tick, clock.sleep(self.config.timing.tick));
            }
            let Some(event) = event else {
                actions = Vec::new();
                continue;
            };
            actions = match event {
                Event::Answer(step, from, Ok(Response::Register(reply))) => proposal.on_reply(step, from, reply),
                Event::Answer(step, from, Ok(_)) => proposal.on_failure(step, from),
                Event::Answer(step, from, Err(error)) => {
                    match error {
                        Error::StaleLayout { .. } => stale = Some(error),
                        Error::DiskFull { .. } | Error::DiskFailed { .. } => *refusal = Some(error),
                        _ if self.is_only_busy(from, &error) => (late_acceptor, is_round_late) = (Some(from), true),
                        _ => {}
                    }
                    proposal.on_failure(step, from)
                }
                Event::Retry { slot: given, got_none } => {
                    if got_none {
                        slots_left = 0;
                    }
                    if given.is_some() {
                        slot = Some(begun(given));
                        proposal.begin_slot();
                    }
                    proposal.on_retry()
                }
            };
        }
    }

    /// The groups of acceptors; with an injected bug, one live member of each.
    fn groups_to_ask(&self, groups: Vec<Vec<PeerId>>) -> Vec<Vec<PeerId>> {
        if !self.has_injected(InjectedBug::QuorumOfOne) {
            return groups;
        }
        let first = |group: Vec<PeerId>| group.into_iter().find(|peer| self.is_live(*peer)).into_iter().collect();
        groups.into_iter().map(first).collect()
    }
}

/// An event for a running proposal.
enum Event {
    Answer(u32, PeerId, Result<Response>),
    Retry {
        slot: Option<Slot>,
        /// It has waited for a slot and got none.
        got_none: bool,
    },
}

/// The operation holds a slot.
struct HeldSlot {
    until: Duration,
    /// Unless its caller has it.
    _own: Option<Slot>,
}

/// How often an operation waits for a slot.
const SLOTS_MAX: u32 = 2;

/// Below every ballot under a layout version, and above those under all
/// versions before it.
pub(crate) fn floor(layout: LayoutId) -> Ballot {
    Ballot { counter: layout.version.min(u64::from(u32::MAX)) << 32, proposer: PeerId::from_bytes([0; 32]) }
}

/// Above every counter of a ballot under a layout version.
fn ceiling(layout: LayoutId) -> u64 {
    floor(layout).counter.saturating_add(u64::from(u32::MAX))
}

fn failed(key: &RegisterKey, failure: Failure) -> Error {
    match failure {
        Failure::NoQuorum { answered, needed } => Error::NoQuorum { what: format!("'{key}'"), answered, needed },
        Failure::Contended { rounds } => Error::contended(key.to_string(), rounds),
        Failure::Unknown => in_doubt(key.to_string(), "peers went away, or others changed it, in the middle"),
    }
}

fn in_doubt(name: String, cause: &str) -> Error {
    Error::conflict(name, format!("whether the change was made is unknown: {cause}"))
        .with_code(ErrorCode::UnknownOutcome)
}

#[cfg(test)]
mod tests {
    use shoal_types::MeshId;

    use super::*;

    #[test]
    fn a_ballot_of_one_layout_says_nothing_about_another_and_is_never_above_the_next() {
        let layout = |version| LayoutId { mesh: MeshId::from_bytes([1; 16]), version };
        let at = |version, counter| Ballot { counter: floor(layout(version)).counter + counter, ..floor(layout(1)) };
        let hint = BallotHint::default();
        assert_eq!(hint.above(layout(3)), floor(layout(3)));
        hint.note(layout(3), at(3, 9));
        hint.note(layout(3), at(3, 4));
        assert_eq!(hint.above(layout(3)), at(3, 9));
        assert_eq!(hint.above(layout(4)), floor(layout(4)));
        // A ballot beyond half of the range is not passed on to other registers.
        hint.note(layout(3), at(3, BallotHint::COUNTER_MAX));
        assert_eq!(hint.above(layout(3)), at(3, 9));
        hint.note(layout(4), at(4, 1));
        assert_eq!(hint.above(layout(4)), at(4, 1));
    }
}
