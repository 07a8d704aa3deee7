//! Counts the calls, flows and bytes between peers, by the kind of their first message.

use std::collections::BTreeMap;
use std::fmt::Debug;

use shoal_messages::{Call, FlowKind};
use shoal_types::{Request, wire};

use crate::report::{MessageCost, RunCosts};

/// Identifies a kind of message by the first bytes of its encoding, so that only the first of a kind is decoded.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum MessageKind {
    Gossip,
    Request([u8; 2]),
    /// A hash of the call's JSON tag.
    Call(u64),
    Flow([u8; 2]),
}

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
        self.count(MessageKind::Gossip, frame, || Some("Gossip".to_owned()));
    }

    pub(super) fn count_call(&mut self, frame: &[u8]) -> MessageKind {
        if !Call::is_in(frame) {
            let name = || wire::decode::<Request>(frame).ok().map(variant_name);
            return self.count(MessageKind::Request(leading_bytes(frame)), frame, name);
        }
        let tag = frame.iter().take_while(|byte| **byte != b',');
        let hash = tag.fold(0_u64, |hash, byte| hash.wrapping_mul(257).wrapping_add((*byte).into()));
        self.count(MessageKind::Call(hash), frame, || Call::decode(frame).ok().map(variant_name))
    }

    pub(super) fn count_flow(&mut self, header: &[u8]) -> MessageKind {
        if Call::is_in(header) {
            return self.count_call(header);
        }
        let name = || match FlowKind::decode(header).ok()? {
            FlowKind::Header(header) => Some(variant_name(header)),
            other => Some(variant_name(other)),
        };
        self.count(MessageKind::Flow(leading_bytes(header)), header, name)
    }

    /// Adds the bytes of an answer, or of a frame in a flow.
    pub(super) fn add_bytes(&mut self, kind: MessageKind, bytes: u64) {
        self.kinds.entry(kind).and_modify(|cost| cost.bytes += bytes);
    }

    fn count(&mut self, kind: MessageKind, frame: &[u8], name: impl FnOnce() -> Option<String>) -> MessageKind {
        // Only a relay's envelope is none of the known messages.
        let first = || MessageCost { message: name().unwrap_or_else(|| "Relayed".to_owned()), count: 0, bytes: 0 };
        let cost = self.kinds.entry(kind).or_insert_with(first);
        cost.count += 1;
        cost.bytes += frame.len() as u64;
        kind
    }
}

/// A frame begins with a letter for its kind, or with a version and the number of its variant.
fn leading_bytes(frame: &[u8]) -> [u8; 2] {
    match frame {
        [letter, ..] if letter.is_ascii_alphabetic() => [*letter, 0],
        _ => frame.first_chunk().copied().unwrap_or_default(),
    }
}

fn variant_name(message: impl Debug) -> String {
    format!("{message:?}").chars().take_while(char::is_ascii_alphanumeric).collect()
}
