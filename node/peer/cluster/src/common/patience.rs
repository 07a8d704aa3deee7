//! Waits for members that are alive but slow, and for the mesh of a peer that has just started.
//!
//! A call's time limit finds a failed peer soon, and an overloaded one too. The failure detector tells them apart.

use std::pin::pin;
use std::time::Duration;

use futures::future::select;
use shoal_types::{Error, PeerId};

use crate::common::node::Node;

/// The time limits of the calls of one operation. They double while live members answer late.
pub struct Patience {
    /// The time limit of the next calls.
    pub call_limit: Duration,
    until: Duration,
}

impl Patience {
    /// Starts with the usual time limit of a call, and lasts for [`Timing::busy`](super::config::Timing::busy).
    pub fn new(node: &Node) -> Self {
        Self { call_limit: node.config.timing.call, until: node.ports.clock.now() + node.config.timing.busy() }
    }

    /// Whether the operation has waited for as long as it may.
    pub fn is_over(&self, node: &Node) -> bool {
        node.ports.clock.now() >= self.until
    }

    /// Doubles the time limit of calls, within the time that is left. Returns whether any is left.
    pub fn extend(&mut self, node: &Node) -> bool {
        let left = self.until.saturating_sub(node.ports.clock.now());
        self.call_limit = (self.call_limit * 2).min(left).max(node.config.timing.call);
        !left.is_zero()
    }
}

impl Node {
    /// Whether a call has failed only because its peer is slow or overloaded.
    pub fn is_only_busy(&self, peer: PeerId, error: &Error) -> bool {
        matches!(error, Error::Timeout { .. } | Error::Busy { .. }) && self.may_answer(peer)
    }

    /// Whether a majority of each group is alive, with working disks.
    pub fn has_live_majorities(&self, groups: &[Vec<PeerId>]) -> bool {
        groups.iter().all(|group| group.iter().filter(|peer| self.may_answer(**peer)).count() > group.len() / 2)
    }

    /// The error of an operation for which `peer` has stayed too slow. The operation has changed nothing.
    pub fn too_busy(&self, peer: PeerId) -> Error {
        Error::Busy { peer, retry_after_ms: self.config.timing.call.as_millis() as u64 }
    }

    /// Waits for the layout, if this peer has just started and has none.
    pub async fn await_first_layout(&self) {
        let until = self.started + self.config.timing.first_layout();
        while self.layout.look(Option::is_none) {
            let (seen, left) = (self.layout.version(), until.saturating_sub(self.ports.clock.now()));
            if left.is_zero() || self.layout().is_some() {
                return;
            }
            select(pin!(self.layout.after(seen)), self.ports.clock.sleep(left)).await;
        }
    }

    fn may_answer(&self, peer: PeerId) -> bool {
        self.is_live(peer) && !self.disks.is_sick(peer)
    }
}
