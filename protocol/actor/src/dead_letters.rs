//! The bounded queue of messages that have failed without a client to hear of it. These types are stored.

use std::collections::VecDeque;

use serde::{Deserialize, Serialize};
use shoal_types::ObjectName;

use crate::head::FAILURE_CHARS_MAX;
use crate::{Input, Letter};

/// The queue is full at these bounds. It evicts nothing, so the turn that fills it may pass them.
const ENTRIES_MAX: usize = 1_000;
const BYTES_MAX: usize = 1 << 20;

/// At this multiple of the bounds, the queue also blocks the senders that have no entry in it.
const OVERFULL_TIMES: usize = 4;

#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct DeadLetters {
    pub entries: VecDeque<DeadLetter>,
    /// The number of entries that release 0.6.0 evicted since the queue was last empty.
    pub evicted: u64,
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct DeadLetter {
    pub id: u64,
    pub failed_ms: u64,
    pub from: ObjectName,
    pub to: ObjectName,
    pub reason: String,
    /// Whether the failed call has changed the receiver, if that is known.
    pub has_changed_state: Option<bool>,
    /// `None` if release 0.6.0 did not keep it because of its size.
    pub message: Option<FailedMessage>,
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum FailedMessage {
    /// This actor's code has failed on it.
    Received { call_id: String, input: Input },
    /// This actor has sent it, and there was no such receiver.
    Refused(Letter),
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum DeadLetterAction {
    Retry,
    Drop,
}

impl DeadLetters {
    pub fn is_full(&self) -> bool {
        self.has_reached(1)
    }

    /// Whether the messages of an actor must wait, because the queue has no room if they fail.
    ///
    /// A message cannot be taken back once it has run, so a full queue blocks each sender after its first failure.
    pub fn blocks(&self, sender: &ObjectName) -> bool {
        self.is_full() && (self.entries.iter().any(|letter| letter.from == *sender) || self.has_reached(OVERFULL_TIMES))
    }

    fn has_reached(&self, times: usize) -> bool {
        self.entries.len() >= times * ENTRIES_MAX
            || self.entries.iter().map(DeadLetter::bytes).sum::<usize>() >= times * BYTES_MAX
    }

    pub(crate) fn push(&mut self, mut letter: DeadLetter) {
        letter.reason = letter.reason.chars().take(FAILURE_CHARS_MAX).collect();
        self.entries.push_back(letter);
    }

    pub(crate) fn find(&self, id: u64) -> Option<&DeadLetter> {
        self.entries.iter().find(|letter| letter.id == id)
    }

    pub(crate) fn remove(&mut self, id: u64) -> Option<DeadLetter> {
        let removed = self.entries.remove(self.entries.iter().position(|letter| letter.id == id)?);
        if self.entries.is_empty() {
            self.evicted = 0;
        }
        removed
    }

    pub(crate) fn refused(&self) -> impl Iterator<Item = &Letter> {
        self.entries.iter().filter_map(|entry| match &entry.message {
            Some(FailedMessage::Refused(letter)) => Some(letter),
            Some(FailedMessage::Received { .. }) | None => None,
        })
    }
}

impl DeadLetter {
    fn bytes(&self) -> usize {
        let names = self.from.as_str().len() + self.to.as_str().len();
        names + self.reason.len() + self.message.as_ref().map_or(0, FailedMessage::bytes)
    }
}

impl FailedMessage {
    pub fn bytes(&self) -> usize {
        match self {
            Self::Received { input, .. } => input.bytes(),
            Self::Refused(letter) => letter.bytes(),
        }
    }
}
