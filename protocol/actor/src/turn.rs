//! One change of an actor: the calls that have waited for it, and the head that follows.

mod progress;

use std::collections::BTreeMap;
use std::ops::Range;

use bytes::Bytes;
use shoal_types::{Caller, Error, ObjectName, Result};

pub use self::progress::{Progress, RUN_SLICE};
use crate::head::CallerRecord;
use crate::{
    ActorClass, Alarm, AlarmChange, Batch, Call, CallerId, Delivery, Head, Input, Outcome, QueuedLetter, Replies,
    SenderId, UnreadableLetter,
};

const STATE_BYTES_MAX: usize = 16 << 20;

/// The replies of one turn, and those that a head keeps before further calls wait.
const REPLY_BYTES_MAX: usize = 32 << 20;
const CALLERS_MAX: usize = 8_192;

/// With so many letters in the outbox, the calls of clients wait. Letters do not, since two actors could block each
/// other. A call that would pass the limits fails.
const LETTERS_MANY: usize = 10_000;
const LETTERS_MAX: usize = 100_000;
const LETTER_BYTES_MAX: usize = 32 << 20;

/// Collects what is to happen, and then gives the next head.
#[derive(Debug)]
pub struct Turn {
    next: Head,
    now_ms: u64,
    calls: Vec<Call>,
    /// The owner and the origin of each call.
    origins: Vec<(Caller, Origin)>,
    /// For each batch, where its replies come from.
    batches: Vec<Result<BatchSource, TurnRefusal>>,
    must_write: bool,
}

#[derive(Debug)]
enum Origin {
    /// A client, which gets the reply.
    Client,
    /// `previous` is the number of the sender's letter before this one, if the actor remembers it.
    Letter {
        sender: SenderId,
        number: u64,
        previous: Option<u64>,
    },
    Alarm(Alarm),
}

#[derive(Debug, Clone)]
enum BatchSource {
    Known(Replies),
    Run { caller: CallerId, number: u64, calls: Range<usize> },
}

/// Why this copy of a batch is not run.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum TurnRefusal {
    /// The actor cannot tell whether it has run another copy.
    Forgotten,
    /// It holds too many letters, or too many replies. That may pass.
    OutboxFull,
    RepliesFull,
}

#[derive(Debug)]
pub struct FinishedTurn {
    /// `None` if nothing has changed. The replies then hold if the old head is still the stored one.
    pub next: Option<Head>,
    /// For each batch, in their order.
    pub replies: Vec<Result<Replies, TurnRefusal>>,
    /// The senders whose letters were not all taken.
    pub unreadable: BTreeMap<SenderId, UnreadableLetter>,
    /// The time of an alarm that stays set, because its run has failed without any effect.
    pub failed_alarm_ms: Option<u64>,
}

/// What the calls of a turn may still add to a head.
#[derive(Debug, Clone, Copy)]
pub struct Budget {
    reply_bytes: usize,
    letters: usize,
    letter_bytes: usize,
}

impl Turn {
    pub fn new(head: &Head, now_ms: u64) -> Self {
        let mut next = head.clone();
        next.version += 1;
        next.forget_callers(now_ms);
        Self { next, now_ms, calls: Vec::new(), origins: Vec::new(), batches: Vec::new(), must_write: false }
    }

    pub fn calls(&self) -> &[Call] {
        &self.calls
    }

    pub fn head(&self) -> &Head {
        &self.next
    }

    pub fn budget(&self) -> Budget {
        let letter_bytes: usize = self.next.outbox.iter().map(|queued| queued.letter.bytes()).sum();
        Budget {
            reply_bytes: REPLY_BYTES_MAX,
            letters: LETTERS_MAX.saturating_sub(self.next.outbox.len()),
            letter_bytes: LETTER_BYTES_MAX.saturating_sub(letter_bytes),
        }
    }

    pub fn construct(&mut self, arguments: Bytes) {
        self.must_write = true;
        self.push(
            format!("new-{:x}", self.next.id),
            Input::Construct(arguments),
            self.next.owner.clone(),
            Origin::Client,
        );
    }

    pub fn replace_class(&mut self, class: ActorClass) {
        self.must_write |= self.next.class != class;
        self.next.class = class;
    }

    /// Takes a batch on, unless it was run before.
    pub fn add_batch(&mut self, batch: &Batch, owner: &Caller) {
        let source = self.earlier_run(batch).unwrap_or_else(|| {
            // The other copy may come later, and change what this one would leave as it is.
            self.must_write |= batch.is_resent;
            let (first, caller) = (self.calls.len(), u128::from_be_bytes(batch.caller));
            for (at, message) in batch.messages.iter().enumerate() {
                let id = format!("{caller:032x}-{}-{at}", batch.number);
                self.push(id, Input::Message(message.clone()), owner.clone(), Origin::Client);
            }
            Ok(BatchSource::Run { caller: batch.caller, number: batch.number, calls: first..self.calls.len() })
        });
        self.batches.push(source);
    }

    /// Takes on the letters that have not come before. Those of an unknown sender must still be in its outbox.
    pub fn add_delivery(&mut self, Delivery { sender, messages }: &Delivery, owner: &Caller) {
        for (number, message) in messages {
            if self.next.senders.get(sender).is_none_or(|last| last < number) {
                let previous = self.next.senders.insert(sender.clone(), *number);
                let origin = Origin::Letter { sender: sender.clone(), number: *number, previous };
                self.push(format!("{:x}-{number}", sender.1), Input::Message(message.clone()), owner.clone(), origin);
            }
        }
    }

    /// Forgets a sender whose outbox no longer has any letter that has come.
    pub fn forget_sender(&mut self, sender: &SenderId) {
        self.next.senders.remove(sender);
    }

    /// Drops the letters for an actor up to a number, and records why it has refused those or the next one.
    pub fn delivered(&mut self, to: &ObjectName, last: u64, refusal: Option<&Error>) {
        let before = self.next.outbox.len();
        self.next.outbox.retain(|queued| queued.letter.to != *to || queued.number > last);
        self.must_write |= self.next.outbox.len() < before;
        if let Some(error) = refusal {
            let earlier = self.next.failure.take();
            self.next.note_failure(&format!("a call to '{to}'"), &error.to_string());
            self.must_write |= self.next.failure != earlier;
        }
    }

    /// Takes the alarm away. It rings, unless the key that has set it has ended in this way.
    pub fn ring(&mut self, ending: Option<&str>) {
        let Some(alarm) = self.next.alarm.take() else { return };
        self.must_write = true;
        match ending {
            Some(ending) => self.next.note_failure("its alarm has ended", ending),
            None => {
                let id = format!("alarm-{:x}-{}", self.next.id, alarm.at_ms);
                self.push(id, Input::Alarm, alarm.owner.clone(), Origin::Alarm(alarm));
            }
        }
    }

    /// Takes the state after all calls, and an outcome for each.
    pub fn finish(mut self, state: Bytes, outcomes: Vec<Outcome>) -> FinishedTurn {
        let (mut is_changed, mut replies) = (self.must_write || state != self.next.state, Replies::new());
        self.next.state = state;
        let mut unreadable = BTreeMap::new();
        let mut failed_alarm_ms = None;
        for (outcome, (owner, origin)) in outcomes.into_iter().zip(self.origins) {
            let Outcome { reply, failure, effects, is_unreadable } = outcome;
            let has_run = reply.is_ok();
            replies.push(reply);
            match origin {
                Origin::Client => {}
                Origin::Letter { sender, number, previous } if is_unreadable => {
                    unreadable.entry(sender).or_insert_with_key(|sender| {
                        self.next.rewind_sender(sender, previous);
                        UnreadableLetter { number, reason: failure.unwrap_or_default() }
                    });
                    continue;
                }
                Origin::Letter { sender, .. } => {
                    is_changed = true;
                    if let Some(why) = failure {
                        self.next.note_failure(&format!("a call from '{}'", sender.0), &why);
                    }
                }
                Origin::Alarm(alarm) => {
                    if let Some(why) = failure {
                        self.next.note_failure("its alarm", &why);
                    }
                    if !has_run {
                        failed_alarm_ms = Some(alarm.at_ms);
                        self.next.alarm = Some(alarm);
                    }
                }
            }
            is_changed |= !effects.letters.is_empty();
            for letter in effects.letters {
                // An actor that is restored from a backup must not use a number again.
                self.next.last_letter = (self.next.last_letter + 1).max(self.now_ms << 10);
                self.next.outbox.push_back(QueuedLetter { number: self.next.last_letter, letter });
            }
            match effects.alarm {
                AlarmChange::Keep => {}
                AlarmChange::Cancel => is_changed |= self.next.alarm.take().is_some(),
                AlarmChange::Set { at_ms } => {
                    (self.next.alarm, is_changed) = (Some(Alarm { at_ms, owner: owner.clone() }), true);
                }
            }
            self.next.owner = owner;
        }
        let mut reply = |source: BatchSource| match source {
            BatchSource::Known(known) => known,
            BatchSource::Run { caller, number, calls } => {
                let (replies, version) = (replies.get(calls).unwrap_or_default().to_vec(), self.next.version);
                if self.next.callers.get(&caller).is_none_or(|record| record.number < number) {
                    let record = CallerRecord { number, replies: replies.clone(), version, age_ms: 0 };
                    self.next.callers.insert(caller, record);
                }
                replies
            }
        };
        let replies = self.batches.into_iter().map(|source| source.map(&mut reply)).collect();
        FinishedTurn { next: is_changed.then_some(self.next), replies, unreadable, failed_alarm_ms }
    }

    /// What a batch gets without being run; `None` if it is to run.
    fn earlier_run(&self, batch: &Batch) -> Option<Result<BatchSource, TurnRefusal>> {
        if batch.messages.is_empty() {
            return Some(Ok(BatchSource::Known(Replies::new())));
        }
        let in_turn = self.batches.iter().flatten().rev().find_map(|source| match source {
            BatchSource::Run { caller, number, .. } if *caller == batch.caller => Some((*number, source.clone())),
            _ => None,
        });
        let record = self.next.callers.get(&batch.caller);
        let stored = || record.map(|record| (record.number, BatchSource::Known(record.replies.clone())));
        match in_turn.or_else(stored) {
            Some((number, source)) if number == batch.number => Some(Ok(source)),
            Some((number, _)) if number > batch.number => Some(Err(TurnRefusal::Forgotten)),
            None if batch.since < self.next.forgotten => Some(Err(TurnRefusal::Forgotten)),
            _ if self.next.outbox.len() >= LETTERS_MANY => Some(Err(TurnRefusal::OutboxFull)),
            None if self.next.callers.len() >= CALLERS_MAX || self.next.reply_bytes() > REPLY_BYTES_MAX => {
                Some(Err(TurnRefusal::RepliesFull))
            }
            _ => None,
        }
    }

    fn push(&mut self, id: String, input: Input, owner: Caller, origin: Origin) {
        self.calls.push(Call { id, input });
        self.origins.push((owner, origin));
    }
}

impl Budget {
    /// Returns what is left after calls of the actor `name`, or why they must not count.
    pub fn after(self, name: &ObjectName, state: &[u8], outcomes: &[Outcome]) -> Result<Self> {
        let refuse =
            |what: String, hint: &str| Error::invalid(format!("{what}, so the call has changed nothing"), hint);
        if state.len() > STATE_BYTES_MAX {
            let what = format!("the state of '{name}' would have {} bytes, and may have 16 MiB", state.len());
            return Err(refuse(what, "divide it among more actors, or keep it in a table"));
        }
        let letters = || outcomes.iter().flat_map(|outcome| &outcome.effects.letters);
        if let Some(far) = letters().find(|letter| letter.to.bucket() != name.bucket()) {
            let what = format!("'{name}' calls '{}', which is in another bucket", far.to);
            return Err(refuse(what, "give actors that call each other one bucket"));
        }
        let reply_bytes = outcomes.iter().flat_map(|outcome| &outcome.reply).map(Bytes::len).sum();
        let too_long = || refuse("the results of the waiting calls pass 32 MiB".into(), "return less at a time");
        let too_many = || {
            let what = format!("the calls that '{name}' has yet to send would pass {LETTERS_MAX}, or 32 MiB");
            refuse(what, "send fewer at a time, as from an alarm")
        };
        Ok(Self {
            reply_bytes: self.reply_bytes.checked_sub(reply_bytes).ok_or_else(too_long)?,
            letters: self.letters.checked_sub(letters().count()).ok_or_else(too_many)?,
            letter_bytes: self.letter_bytes.checked_sub(letters().map(|it| it.bytes()).sum()).ok_or_else(too_many)?,
        })
    }
}

#[cfg(test)]
mod tests;
