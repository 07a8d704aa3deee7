//! Members that a recovery has given up. Nothing is taken from them, and nothing asked of them.

use std::sync::Arc;

use shoal_types::{Error, LayoutId, PeerId, RecoveryRecord, Result};

use crate::common::node::Node;

impl Node {
    /// The latest recovery that this peer knows of.
    pub fn recovery_record(&self) -> Option<Arc<RecoveryRecord>> {
        self.recovery_record.look(Clone::clone)
    }

    /// Whether a recovery has given a peer up.
    pub fn is_given_up(&self, peer: PeerId) -> bool {
        self.recovery_record.look(|record| record.as_ref().is_some_and(|record| record.given_up.contains(&peer)))
    }

    /// Whether a recovery is replacing this layout. No register is operated under it then.
    pub fn is_frozen(&self, layout: LayoutId) -> bool {
        let next = self.recovery_record().map(|record| record.layout.id());
        next.is_some_and(|next| next.mesh == layout.mesh && next.version > layout.version)
    }

    /// # Errors
    /// [`Error::Unreachable`] for a peer that was given up.
    pub(crate) fn require_not_given_up(&self, peer: PeerId) -> Result<()> {
        match self.is_given_up(peer) {
            true => Err(Error::Unreachable { peer, why: "a recovery has given it up".into() }),
            false => Ok(()),
        }
    }
}

/// Tells a peer that was given up why, and how to rejoin.
pub fn refusal(peer: PeerId) -> Error {
    Error::invalid(
        format!(
            "peer {} was given up as lost by 'shoal recover': its mesh has gone on without it, and its data is outdated",
            peer.short()
        ),
        "to rejoin as a new member, move its data directory away and start it with an empty one: shoal up --invite, \
         or MeshBuilder::invite in Rust. \
         If that recovery has run in a copy of the mesh, stop the copy, and run: shoal recover --keep-history --dir DIR",
    )
}
