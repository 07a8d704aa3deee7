//! What the survivors of a disaster tell each other. See `docs/design/recovery.md`.

use std::collections::BTreeSet;

use serde::{Deserialize, Serialize};

use crate::{Layout, Member, PeerId};

/// The decision to go on without lost members. Of two for one mesh, the one with the later layout counts.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct RecoveryRecord {
    /// The layout of the survivors. A peer whose own is older operates no register.
    pub layout: Layout,
    /// The members that this recovery and all before it have given up.
    pub given_up: BTreeSet<PeerId>,
}

/// What a peer knows that a recovery depends on.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Survivor {
    /// Its present name, zone and weight.
    pub member: Member,
    pub layout: Option<Layout>,
    pub record: Option<RecoveryRecord>,
    /// The other peers that it does not know to be dead or stopped.
    pub alive: Vec<PeerId>,
}
