//! Counts the calls, flows and bytes between peers, by the kind of their first message.

use std::collections::BTreeMap;
use std::fmt::Debug;

use shoal_types::wire;

use crate::report::{MessageCost, RunCosts};

/// Identifies a kind of message by a hash of its name.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct MessageKind(u64);

/// What has been counted since the last [`Traffic::take`].
#[derive(Default)]
pub(crate) struct Traffic {
    kinds: BTreeMap<MessageKind, MessageCost>,
    pub(crate) registers_scanned: u64,
}

impl Traffic {
    /// Returns the counts, the most bytes first, and starts again from zero.
    pub(crate) fn take(&mut self) -> RunCosts {
        let mut messages = Vec::new();
        for cost in self.kinds.values_mut().filter(|cost| cost.count > 0) {
            messages.push(cost.clone());
            (cost.count, cost.bytes) = (0, 0);
        }
        messages.sort_by_key(|cost| std::cmp::Reverse(cost.bytes));
        RunCosts { messages, registers_scanned: std::mem::take(&mut self.registers_scanned) }
    }

    pub(super) fn count_gossip(&mut self, frame: &[u8]) {
        self.count("Gossip", frame);
    }

    /// Counts a call, or a flow by its header.
    pub(super) fn count_message(&mut self, frame: &[u8]) -> MessageKind {
        // Only a relay's envelope has no name.
        self.count(variant_name(frame).unwrap_or("Relayed"), frame)
    }

    /// Adds the bytes of an answer, or of a frame in a flow.
    pub(super) fn add_bytes(&mut self, kind: MessageKind, bytes: u64) {
        self.kinds.entry(kind).and_modify(|cost| cost.bytes += bytes);
    }

    fn count(&mut self, name: &str, frame: &[u8]) -> MessageKind {
        let kind = MessageKind(name.bytes().fold(0_u64, |hash, byte| hash.wrapping_mul(257).wrapping_add(byte.into())));
        let cost = self.kinds.entry(kind).or_insert_with(|| MessageCost { message: name.into(), count: 0, bytes: 0 });
        cost.count += 1;
        cost.bytes += frame.len() as u64;
        kind
    }
}

/// Reads the name of a message without decoding it: a short CBOR text, alone or as the key of a map with one entry.
fn variant_name(frame: &[u8]) -> Option<&str> {
    const MAP_OF_ONE: u8 = 0xa1;
    const EMPTY_TEXT: u8 = 0x60;
    let body = frame.strip_prefix(&[wire::named::VERSION])?;
    let (head, rest) = body.strip_prefix(&[MAP_OF_ONE]).unwrap_or(body).split_first()?;
    str::from_utf8(rest.get(..head.checked_sub(EMPTY_TEXT)?.into())?).ok()
}
