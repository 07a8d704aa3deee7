//! Who is alive and how to reach them: SWIM, the address book, what members report
//! about themselves, and the secret of the cluster.

pub(crate) mod address_book;
pub(crate) mod connection_errors;
pub(crate) mod dialer;
pub mod incarnation;
pub mod members;
pub mod role;
pub(crate) mod round_robin;
pub mod secrets;

use std::ops::Deref;
use std::sync::Arc;

use shoal_types::{PeerId, PeerInfo, Secrets};
use tokio::sync::Mutex as AsyncMutex;

use crate::common::actor_handle::ActorHandle;
use crate::common::gauge::{Gauge, Level};
use crate::common::node::Node;
use crate::common::subscriber::Subscriber;
use crate::common::watch::Watch;
use crate::membership::connection_errors::REFUSALS_MAX;
use crate::membership::members::MembersMsg;

/// The members of the cluster, as this peer sees them, and its own role.
pub struct Membership {
    /// The node that it runs on.
    pub node: Arc<Node>,
    /// The actor that keeps the member table, once the peer has started.
    pub actor: ActorHandle<MembersMsg>,
    /// Reports changes to `layout` and `jobs`.
    pub events: Subscriber<MembershipEvent>,
    /// Held while the role of this peer changes.
    role_lock: AsyncMutex<()>,
    /// The secrets that admit to the mesh.
    pub secrets: Watch<Secrets>,
    /// Held while the secrets change.
    secrets_lock: AsyncMutex<()>,
    /// Peers that were not admitted lately.
    refusals: Level,
}

/// Changes that other modules act on. All others show in the member table.
pub enum MembershipEvent {
    /// A peer is linked.
    Linked { peer: PeerId, info: Arc<PeerInfo> },
    /// The zone, weight or name of this peer has changed, or it leaves.
    RoleChanged,
}

impl Membership {
    /// A service whose actor is still to be started.
    pub fn new(node: &Arc<Node>) -> Self {
        Self {
            node: node.clone(),
            actor: ActorHandle::default(),
            events: Subscriber::default(),
            role_lock: AsyncMutex::new(()),
            secrets: Watch::new(node.config.secrets.clone()),
            secrets_lock: AsyncMutex::new(()),
            refusals: Level::default(),
        }
    }

    /// How full its queues are.
    pub fn gauges(&self) -> Vec<Gauge> {
        vec![Gauge::new("refusals", self.refusals.get(), REFUSALS_MAX)]
    }
}

impl Deref for Membership {
    type Target = Node;

    fn deref(&self) -> &Node {
        &self.node
    }
}
