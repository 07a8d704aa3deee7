//! One change of an actor: the calls that have waited for it, and the head that follows.

mod budget;
mod finish;
mod progress;

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;

use bytes::Bytes;
use shoal_types::{Caller, Error, KeyName, ObjectName};

pub use self::budget::Budget;
use self::budget::REPLY_BYTES_MAX;
pub use self::progress::{Progress, RUN_REPLY_BYTES, RUN_SLICE};
use crate::{
    ActorClass, ActorCode, Alarm, Batch, Call, CallerId, CodeHistory, DeadLetter, DeadLetterAction, Delivery,
    FailedMessage, Head, Input, JobEnd, QueuedLetter, Replies, SenderId, UnreadableLetter,
};

/// With so many callers in the head, further ones wait.
const CALLERS_MAX: usize = 8_192;

/// With so many letters in the outbox, the calls of clients wait. Letters do not, since two actors could block each
/// other.
const LETTERS_MANY: usize = 10_000;

/// Collects what is to happen, and then gives the next head.
#[derive(Debug)]
pub struct Turn {
    name: ObjectName,
    next: Head,
    now_ms: u64,
    /// The last batch numbers and replies of callers that are no longer in the head.
    recalled: BTreeMap<CallerId, (u64, Replies)>,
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
    /// The outcome of the job with this number.
    Job(u64),
    /// A dead letter that is retried.
    Retry {
        id: u64,
        from: ObjectName,
    },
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
    /// The turn has ended before it. The next one takes it.
    Deferred,
}

#[derive(Debug)]
pub struct FinishedTurn {
    /// `None` if nothing has changed. The replies then hold if the old head is still the stored one.
    pub next: Option<Head>,
    /// For each batch, in their order.
    pub replies: Vec<Result<Replies, TurnRefusal>>,
    /// The senders whose letters were not all taken.
    pub unreadable: BTreeMap<SenderId, UnreadableLetter>,
    /// The senders some of whose letters are left to the next turn.
    pub deferred: BTreeSet<SenderId>,
    /// The time of an alarm that stays set, because its run has failed without any effect.
    pub failed_alarm_ms: Option<u64>,
}

impl Turn {
    pub fn new(name: &ObjectName, head: &Head, now_ms: u64) -> Self {
        let mut next = head.clone();
        next.version += 1;
        next.forget_callers(now_ms);
        Self {
            name: name.clone(),
            next,
            now_ms,
            recalled: BTreeMap::new(),
            calls: Vec::new(),
            origins: Vec::new(),
            batches: Vec::new(),
            must_write: false,
        }
    }

    pub fn calls(&self) -> &[Call] {
        &self.calls
    }

    pub fn head(&self) -> &Head {
        &self.next
    }

    /// Runs the constructor of a new actor, or of one that takes the name of a removed actor.
    pub fn construct(&mut self, arguments: Bytes, owner: &Caller) {
        self.must_write = true;
        let id = match self.next.removed_ms.take() {
            Some(_) => format!("new-{:x}-{}", self.next.id, self.next.version),
            None => format!("new-{:x}", self.next.id),
        };
        // A marker names the class, which may be another now.
        (self.next.marker, self.next.failure) = (None, None);
        self.next.code_history = CodeHistory::default();
        self.push(id, Input::Construct(arguments), owner.clone(), Origin::Client);
    }

    pub fn replace_class(&mut self, class: ActorClass) {
        self.must_write |= self.next.class != class;
        self.next.class = class;
    }

    /// Like [`Self::replace_class`], and remembers the Python code that is replaced.
    pub fn replace_edited_class(&mut self, class: ActorClass, edited_ms: u64) {
        if let (ActorCode::Program(old), ActorCode::Program(new)) = (&self.next.class.code, &class.code) {
            self.next.code_history.record(old, new, edited_ms, self.now_ms);
        }
        self.replace_class(class);
    }

    pub fn adopt(&mut self, from: &KeyName, heir: &Caller) {
        self.must_write |= self.next.has_work_of(from, heir);
        self.next.adopt(from, heir);
    }

    /// Supplies what an archive records of a caller, if that is its present batch or a later one.
    pub fn recall(&mut self, caller: CallerId, number: u64, replies: Replies) {
        self.recalled.insert(caller, (number, replies));
    }

    /// Treats the callers of an archive that no longer exists as forgotten.
    pub fn forget_archive(&mut self, id: u64) {
        self.next.forget_archive(id);
    }

    /// Whether the batch would be answered without being run.
    pub fn is_repeat(&self, batch: &Batch) -> bool {
        matches!(self.earlier_run(batch), Some(Ok(_) | Err(TurnRefusal::Forgotten)))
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

    /// Drops the letters for an actor up to a number, and records why it has not taken those or the next one.
    pub fn delivered(&mut self, to: &ObjectName, last: u64, refusal: Option<&Error>) {
        let before = self.next.outbox.len();
        self.next.outbox.retain(|queued| queued.letter.to != *to || queued.number > last);
        self.next.forget_letter_owners();
        self.must_write |= self.next.outbox.len() < before;
        if let Some(error) = refusal {
            self.note_failure(&format!("a call to '{to}'"), error);
        }
    }

    /// Moves the letters for an actor up to a number to the dead letters.
    pub fn refused(&mut self, to: &ObjectName, last: u64, error: &Error) {
        let is_refused = |queued: &&QueuedLetter| queued.letter.to == *to && queued.number <= last;
        for QueuedLetter { letter, .. } in self.next.outbox.iter().filter(is_refused).cloned().collect::<Vec<_>>() {
            let message = FailedMessage::Refused(letter);
            self.add_dead_letter((self.name.clone(), to.clone()), error.to_string(), Some(false), message);
        }
        self.delivered(to, last, Some(error));
    }

    /// Takes the alarm away or sets its next time. It rings, unless the key that has set it has ended in this way.
    pub fn ring(&mut self, ending: Option<&str>) {
        let Some(alarm) = self.next.alarm.take() else { return };
        self.must_write = true;
        if let Some(ending) = ending {
            self.next.note_failure("its alarm has ended", ending);
            self.next.suspended_alarm = Some(alarm);
            return;
        }
        match self.next.schedule.as_ref().map(|schedule| schedule.next_ms(alarm.at_ms, self.now_ms)) {
            Some(Ok(at_ms)) => self.next.alarm = Some(Alarm { at_ms, owner: alarm.owner.clone() }),
            Some(Err(error)) => {
                self.next.schedule = None;
                self.note_failure("its schedule has ended", &error);
            }
            None => {}
        }
        let id = format!("alarm-{:x}-{}", self.next.id, alarm.at_ms);
        self.push(id, Input::Alarm { at_ms: alarm.at_ms }, alarm.owner.clone(), Origin::Alarm(alarm));
    }

    /// Takes the end of an attempt, unless an earlier turn has done so.
    pub fn end_job(&mut self, number: u64, attempt: u32, end: &JobEnd) {
        let is_removed = self.next.is_removed();
        let Some(job) = self.next.jobs.get_mut(&number).filter(|job| job.attempt == attempt) else { return };
        match end {
            JobEnd::Postponed(error) => return self.note_failure("a job is waiting", error),
            JobEnd::Retry => job.attempt += 1,
            JobEnd::Outcome(_) if is_removed => drop(self.next.jobs.remove(&number)),
            JobEnd::Outcome(result) => {
                let input = Input::JobOutcome { tag: job.request.tag.clone(), result: result.clone() };
                let owner = job.owner.clone();
                self.push(format!("job-{:x}-{number}", self.next.id), input, owner, Origin::Job(number));
                if let Err(error) = result {
                    self.note_failure("a job", error);
                }
            }
        }
        self.must_write = true;
    }

    /// Retries or drops dead letters. One that fails again gets a new id, so a repeated request changes nothing.
    pub fn resolve_dead_letters(&mut self, ids: &[u64], action: DeadLetterAction, owner: &Caller) {
        for &id in ids {
            let is_taken = |(_, origin): &(Caller, Origin)| matches!(origin, Origin::Retry { id: it, .. } if *it == id);
            let found = self.next.dead_letters.find(id).filter(|_| !self.origins.iter().any(is_taken));
            let Some(DeadLetter { from, message, .. }) = found.cloned() else { continue };
            match (action, message) {
                (DeadLetterAction::Retry, None) => continue,
                (DeadLetterAction::Retry, Some(FailedMessage::Received { call_id, input })) => {
                    self.push(call_id, input, owner.clone(), Origin::Retry { id, from });
                }
                (DeadLetterAction::Retry, Some(FailedMessage::Refused(letter))) => {
                    self.next.dead_letters.remove(id);
                    self.next.change_owner(owner.clone());
                    self.next.queue_letter(letter, self.now_ms);
                }
                (DeadLetterAction::Drop, _) => drop(self.next.dead_letters.remove(id)),
            }
            self.must_write = true;
        }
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
        let recalled = || {
            let (number, replies) = self.recalled.get(&batch.caller).filter(|(number, _)| *number >= batch.number)?;
            Some((*number, BatchSource::Known(replies.clone())))
        };
        match in_turn.or_else(stored).or_else(recalled) {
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
        let is_unattended = !matches!(origin, Origin::Client | Origin::Alarm(_));
        self.calls.push(Call { id, input, is_unattended });
        self.origins.push((owner, origin));
    }

    fn note_failure(&mut self, what: &str, error: &Error) {
        let earlier = self.next.failure.take();
        self.next.note_failure(what, &error.to_string());
        self.must_write |= self.next.failure != earlier;
    }

    fn add_dead_letter(
        &mut self,
        (from, to): (ObjectName, ObjectName),
        reason: String,
        has_changed_state: Option<bool>,
        message: FailedMessage,
    ) {
        let id = self.next.next_number(self.now_ms);
        let (failed_ms, message) = (self.now_ms, Some(message));
        let letter = DeadLetter { id, failed_ms, from, to, reason, has_changed_state, message };
        self.next.dead_letters.push(letter);
    }
}

#[cfg(test)]
mod tests;
