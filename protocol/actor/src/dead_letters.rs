//! The bounded queue of messages that have failed without a client to hear of it. These types are stored.

use std::collections::VecDeque;

use serde::{Deserialize, Serialize};
use shoal_types::ObjectName;

use crate::head::FAILURE_CHARS_MAX;
use crate::{Input, Letter};

/// The queue evicts its oldest entries beyond these bounds.
const ENTRIES_MAX: usize = 1_000;
const BYTES_MAX: usize = 1 << 20;

/// A larger message is listed but not kept, so that it does not evict all others.
const MESSAGE_BYTES_MAX: usize = BYTES_MAX / 4;

#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct DeadLetters {
    pub entries: VecDeque<DeadLetter>,
    /// The number of entries that were evicted since the queue was last empty.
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
    /// `None` if it was too large to keep.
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
    pub(crate) fn push(&mut self, mut letter: DeadLetter) {
        letter.reason = letter.reason.chars().take(FAILURE_CHARS_MAX).collect();
        letter.message.take_if(|message| message.bytes() > MESSAGE_BYTES_MAX);
        self.entries.push_back(letter);
        let mut bytes: usize = self.entries.iter().map(DeadLetter::bytes).sum();
        while (bytes > BYTES_MAX || self.entries.len() > ENTRIES_MAX)
            && let Some(oldest) = self.entries.pop_front()
        {
            bytes -= oldest.bytes();
            self.evicted += 1;
        }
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
