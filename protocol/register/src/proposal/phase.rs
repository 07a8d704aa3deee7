//! The phase of a round, and the acceptors that have answered in it.

use std::collections::{BTreeMap, BTreeSet};

use bytes::Bytes;
use shoal_types::{Ballot, PeerId};

use super::outcome::Outcome;
use super::quorum_read::QuorumRead;

pub(super) enum Phase {
    /// Until the next retry.
    Waiting,
    Reading(QuorumRead),
    Preparing(PreparePhase),
    Accepting(AcceptPhase),
    Over,
}

#[derive(Default)]
pub(super) struct PreparePhase {
    /// Acceptors that promised, and the ballot of what each has accepted.
    pub(super) promised: BTreeMap<PeerId, Ballot>,
    pub(super) newest: Option<(Ballot, Option<Bytes>)>,
    pub(super) missing: MissingAcceptors,
}

pub(super) struct AcceptPhase {
    /// The result once a quorum has accepted.
    pub(super) outcome: Outcome,
    /// What was sent. It differs from the outcome's value if others have built on that.
    pub(super) value: Option<Bytes>,
    pub(super) accepted: BTreeSet<PeerId>,
    pub(super) missing: MissingAcceptors,
}

/// Acceptors that do not count for a quorum in this phase.
#[derive(Default)]
pub(super) struct MissingAcceptors {
    pub(super) refused: BTreeSet<PeerId>,
    pub(super) lost: BTreeSet<PeerId>,
}

impl Phase {
    /// Whether an answer of this acceptor is still outstanding.
    pub(super) fn awaits(&self, peer: &PeerId) -> bool {
        match self {
            Self::Reading(phase) => phase.awaits(peer),
            Self::Preparing(phase) => !phase.promised.contains_key(peer) && !phase.missing.has(peer),
            Self::Accepting(phase) => !phase.accepted.contains(peer) && !phase.missing.has(peer),
            Self::Waiting | Self::Over => false,
        }
    }
}

impl MissingAcceptors {
    pub(super) fn has(&self, peer: &PeerId) -> bool {
        self.refused.contains(peer) || self.lost.contains(peer)
    }
}
