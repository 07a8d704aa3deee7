//! The stored record of an actor.

use std::collections::{BTreeMap, VecDeque};

use bytes::Bytes;
use serde::{Deserialize, Serialize};
use shoal_stored::{Kind, Stored};
use shoal_types::{Caller, ObjectName};

use crate::{
    ActorClass, ActorCode, ArchiveRef, CallerId, CodeHistory, DeadLetters, Delivery, Letter, PendingJob, Replies,
    Schedule, SenderId, State,
};

/// A removed actor keeps its record for as long as clients repeat their calls.
const REMOVAL_DELAY_MS: u64 = 120_000;

/// A caller's last replies are kept for so long, and with many callers or bytes for the shorter time.
pub(crate) const REMEMBERED_MS: u64 = 600_000;
pub(crate) const REMEMBERED_MS_MIN: u64 = 60_000;
const CALLERS_FEW: usize = 256;
const REPLY_BYTES_FEW: usize = 1 << 20;

/// The time between two writes counts for at most so long, since a clock may have jumped, or be another host's.
const PAUSE_MS_MAX: u64 = REMEMBERED_MS_MIN;

/// The senders that are remembered without asking whether they still need it.
const SENDERS_FEW: usize = 64;

/// A delivery has at most so many letters, and ends with the one that passes so many bytes.
const DELIVERY_LETTERS_MAX: usize = 256;
const DELIVERY_BYTES_MAX: usize = 1 << 20;

/// The most letters of a failure that are kept.
pub(crate) const FAILURE_CHARS_MAX: usize = 300;

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Head {
    /// Tells it from earlier actors of its name.
    pub id: u64,
    /// Grows with each write. It begins at the time of the creation, so it exceeds those of earlier actors.
    pub version: u64,
    pub class: ActorClass,
    /// The caller that has last changed it. Its letters wait once that key has ended.
    pub owner: Caller,
    pub state: Bytes,
    pub(crate) callers: BTreeMap<CallerId, CallerRecord>,
    /// When the ages of the callers were counted, by the clock of that turn's host.
    pub(crate) aged_at_ms: u64,
    /// The highest version at which a caller was recorded that is forgotten now.
    pub(crate) forgotten: u64,
    /// For each sender, the number of its last letter that has come.
    pub(crate) senders: BTreeMap<SenderId, u64>,
    pub outbox: VecDeque<QueuedLetter>,
    pub(crate) last_letter: u64,
    pub alarm: Option<Alarm>,
    pub marker: Option<Marker>,
    /// The last failure of a letter or an alarm, which has no caller to hear of it.
    pub failure: Option<String>,
    /// See [`State::layout`].
    pub(crate) state_layout: Bytes,
    /// Where the records of earlier callers are, oldest first.
    pub archives: Vec<ArchiveRef>,
    /// Sets the alarm again whenever it rings.
    pub schedule: Option<Schedule>,
    /// An alarm that came due after its key had ended. Adoption sets it again.
    pub suspended_alarm: Option<Alarm>,
    /// The jobs whose outcome the actor has not taken yet, by their numbers.
    pub jobs: BTreeMap<u64, PendingJob>,
    pub dead_letters: DeadLetters,
    /// The owners of unsent letters that precede a change of the head's owner, by the number of the last of each.
    pub(crate) letter_owners: BTreeMap<u64, Caller>,
    /// When the actor has removed itself. The head then only sends what is left, and recognizes repeated calls.
    pub removed_ms: Option<u64>,
    #[serde(default)]
    pub code_history: CodeHistory,
}

impl Stored for Head {
    const KIND: Kind = Kind::ActorHead;
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct CallerRecord {
    pub(crate) number: u64,
    pub(crate) replies: Replies,
    pub(crate) version: u64,
    pub(crate) age_ms: u64,
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct QueuedLetter {
    pub number: u64,
    pub letter: Letter,
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Alarm {
    pub at_ms: u64,
    /// The caller that has set it. It ends with that key.
    pub owner: Caller,
}

/// Names the record by which the mesh finds an actor that has work to do by then.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct Marker {
    pub due_ms: u64,
    pub nonce: u64,
}

impl Head {
    /// An actor whose constructor has yet to run.
    pub fn new(id: u64, class: ActorClass, owner: Caller, now_ms: u64) -> Self {
        let version = now_ms << 10;
        Self {
            id,
            version,
            class,
            owner,
            state: Bytes::new(),
            callers: BTreeMap::new(),
            aged_at_ms: now_ms,
            forgotten: version,
            senders: BTreeMap::new(),
            outbox: VecDeque::new(),
            last_letter: 0,
            alarm: None,
            marker: None,
            failure: None,
            state_layout: Bytes::new(),
            archives: Vec::new(),
            schedule: None,
            suspended_alarm: None,
            jobs: BTreeMap::new(),
            dead_letters: DeadLetters::default(),
            letter_owners: BTreeMap::new(),
            removed_ms: None,
            code_history: CodeHistory::default(),
        }
    }

    pub fn is_removed(&self) -> bool {
        self.removed_ms.is_some()
    }

    pub fn stored_state(&self) -> State {
        State { bytes: self.state.clone(), layout: self.state_layout.clone() }
    }

    /// The code that the actor and its unsent letters need.
    pub fn code(&self) -> impl Iterator<Item = &ActorCode> {
        let letters = self.outbox.iter().map(|queued| &queued.letter).chain(self.dead_letters.refused());
        std::iter::once(&self.class).chain(letters.map(|letter| &letter.class)).map(|class| &class.code)
    }

    /// Whether it has letters to send or jobs to finish.
    pub fn has_outgoing_work(&self) -> bool {
        !self.outbox.is_empty() || !self.jobs.is_empty()
    }

    /// When it has work that no call brings: at once for letters and jobs, at its alarm, or at its deletion.
    pub fn due_ms(&self, sends_work: bool) -> Option<u64> {
        let alarm_ms = self.alarm.as_ref().map(|alarm| alarm.at_ms);
        (sends_work && self.has_outgoing_work()).then_some(0).or(alarm_ms).or(self.deletion_ms())
    }

    /// From when on the record of a removed actor may be deleted, once no sender would repeat a letter.
    pub fn deletion_ms(&self) -> Option<u64> {
        let removed_ms = self.removed_ms.filter(|_| !self.has_outgoing_work())?;
        Some(removed_ms.saturating_add(REMOVAL_DELAY_MS))
    }

    /// Each remembered sender with the number of its last letter.
    pub fn senders(&self) -> impl Iterator<Item = (&SenderId, u64)> {
        self.senders.iter().map(|(sender, last)| (sender, *last))
    }

    /// Whether every letter of the delivery has come before.
    pub fn has_taken(&self, delivery: &Delivery) -> bool {
        let last = self.senders.get(&delivery.sender);
        delivery.messages.iter().all(|(number, _)| Some(number) <= last)
    }

    /// The number of the first letter of a delivery that has not come before, if earlier ones have.
    pub fn first_after_taken(&self, delivery: &Delivery) -> Option<u64> {
        let last = self.senders.get(&delivery.sender)?;
        let at = delivery.messages.iter().position(|(number, _)| number > last).filter(|at| *at > 0)?;
        Some(delivery.messages[at].0)
    }

    /// Makes a head from a backup fit for a mesh that has none of its job records, archives or markers.
    pub fn prepare_for_restore(&mut self) {
        while let Some(archive) = self.archives.first() {
            self.forget_archive(archive.id);
        }
        self.jobs.values_mut().for_each(|job| job.is_restored = true);
        self.marker = None;
    }

    /// The next letters for an actor that go together, and the first of them.
    pub fn delivery(&self, from: &ObjectName, to: &ObjectName) -> Option<(Delivery, &Letter)> {
        let waiting = || self.outbox.iter().filter(|queued| queued.letter.to == *to);
        let oldest = waiting().next()?;
        let (first, owner, mut bytes) = (&oldest.letter, self.owner_of_letter(oldest.number), 0);
        let together = waiting().take(DELIVERY_LETTERS_MAX).take_while(|QueuedLetter { number, letter }| {
            let has_room = bytes < DELIVERY_BYTES_MAX;
            bytes += letter.message.len();
            let is_alike = (&letter.class, &letter.arguments) == (&first.class, &first.arguments);
            has_room && is_alike && self.owner_of_letter(*number) == owner
        });
        let messages = together.map(|queued| (queued.number, queued.letter.message.clone())).collect();
        Some((Delivery { sender: (from.clone(), self.id), messages }, first))
    }

    /// The number of its oldest letter that waits for an actor.
    pub fn first_letter_for(&self, to: &ObjectName) -> Option<u64> {
        self.outbox.iter().find(|queued| queued.letter.to == *to).map(|queued| queued.number)
    }

    pub fn knows_sender(&self, sender: &SenderId) -> bool {
        self.senders.contains_key(sender)
    }

    /// Up to so many senders that are too many to remember, the longest silent first, each with its last letter.
    pub fn surplus_senders(&self, count: usize) -> Vec<(SenderId, u64)> {
        let count = count.min(self.senders.len().saturating_sub(SENDERS_FEW));
        let mut senders: Vec<_> = self.senders.iter().take(if count == 0 { 0 } else { usize::MAX }).collect();
        senders.sort_by_key(|(_, number)| **number);
        senders.into_iter().take(count).map(|(sender, number)| (sender.clone(), *number)).collect()
    }

    /// Records that a sender's letters after `last_taken` have not arrived after all.
    pub(crate) fn rewind_sender(&mut self, sender: &SenderId, last_taken: Option<u64>) {
        match last_taken {
            Some(number) => self.senders.insert(sender.clone(), number),
            None => self.senders.remove(sender),
        };
    }

    pub(crate) fn reply_bytes(&self) -> usize {
        self.callers.values().map(CallerRecord::bytes).sum()
    }

    /// Drops the records of callers that have had time to fetch their replies.
    pub(crate) fn forget_callers(&mut self, now_ms: u64) {
        let is_crowded = self.callers.len() > CALLERS_FEW || self.reply_bytes() > REPLY_BYTES_FEW;
        let (kept_ms, forgotten) = (if is_crowded { REMEMBERED_MS_MIN } else { REMEMBERED_MS }, &mut self.forgotten);
        let passed_ms = now_ms.saturating_sub(self.aged_at_ms).min(PAUSE_MS_MAX);
        self.aged_at_ms = now_ms;
        self.callers.retain(|_, record| {
            record.age_ms = record.age_ms.saturating_add(passed_ms);
            let is_kept = record.age_ms < kept_ms;
            *forgotten = (*forgotten).max(if is_kept { 0 } else { record.version });
            is_kept
        });
        self.age_archives(passed_ms);
    }

    /// Returns a number for a letter or a job. An actor that is restored from a backup must not use one again.
    pub(crate) fn next_number(&mut self, now_ms: u64) -> u64 {
        self.last_letter = (self.last_letter + 1).max(now_ms << 10);
        self.last_letter
    }

    pub(crate) fn queue_letter(&mut self, letter: Letter, now_ms: u64) {
        let number = self.next_number(now_ms);
        self.outbox.push_back(QueuedLetter { number, letter });
    }

    pub(crate) fn note_failure(&mut self, what: &str, why: &str) {
        self.failure = Some(format!("{what}: {why}").chars().take(FAILURE_CHARS_MAX).collect());
    }
}

impl CallerRecord {
    pub(crate) fn bytes(&self) -> usize {
        self.replies.iter().flatten().map(Bytes::len).sum()
    }
}
