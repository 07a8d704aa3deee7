//! One Paxos register: the acceptor, the proposer, and the fence that ties both to
//! a layout.

pub mod acceptor;
mod chains;
pub(crate) mod contention;
mod far_writers;
pub(crate) mod fence;
pub mod proposer;
pub mod register_scan;
pub mod register_sums;
pub(crate) mod rejoin;
pub(crate) mod restore;
pub mod witness_note;
mod witnesses;

use std::ops::Deref;
use std::sync::Arc;

use parking_lot::Mutex;

use crate::common::actor_handle::ActorHandle;
use crate::common::gauge::{Gauge, Level};
use crate::common::node::Node;
use crate::consensus::acceptor::{AcceptorMsg, WAITING_MAX};
use crate::consensus::contention::ContentionManager;
use crate::consensus::fence::Fence;
use crate::consensus::proposer::BallotHint;

/// The registers of this peer as acceptor, and its proposals to other acceptors.
pub struct Consensus {
    /// The node that it runs on.
    pub node: Arc<Node>,
    /// The acceptor, once the peer has started.
    pub actor: ActorHandle<AcceptorMsg>,
    /// The layout under which registers are operated here.
    fence: Mutex<Fence>,
    /// The highest ballot that was observed.
    highest_ballot: BallotHint,
    chains: chains::Chains,
    /// Slots for peers that write the same register.
    contention: ContentionManager,
    /// Registers that wait for the second phase of a far writer.
    reservations: far_writers::Reservations,
    /// Operations that wait for the acceptor.
    waiting: Level,
    witnesses: witnesses::Witnesses,
    /// Merkle trees over the registers here, for anti-entropy.
    pub sums: register_sums::RegisterSums,
}

impl Consensus {
    /// A service whose actor is still to be started.
    pub fn new(node: &Arc<Node>) -> Self {
        Self {
            node: node.clone(),
            actor: ActorHandle::default(),
            fence: Mutex::default(),
            highest_ballot: BallotHint::default(),
            chains: chains::Chains::default(),
            contention: ContentionManager::default(),
            reservations: Default::default(),
            waiting: Level::default(),
            witnesses: Default::default(),
            sums: Default::default(),
        }
    }

    /// How full its queues are.
    pub fn gauges(&self) -> Vec<Gauge> {
        vec![Gauge::new("waiting register operations", self.waiting.get(), WAITING_MAX)]
    }
}

impl Deref for Consensus {
    type Target = Node;

    fn deref(&self) -> &Node {
        &self.node
    }
}
