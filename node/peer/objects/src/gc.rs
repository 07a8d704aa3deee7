//! Deletes chunks that nothing references, and grants leases to uploads.

mod guests;
pub mod holds;
pub(crate) mod lease;
pub(crate) mod mark_sweep;
mod on_demand;
pub(crate) mod references;
mod temporary;

use std::ops::Deref;
use std::sync::Arc;

use shoal_cluster::common::node::Node;
use shoal_cluster::layout::Layouts;

use crate::chunks::Chunks;
use crate::gc::guests::GuestWrites;
use crate::gc::holds::ChunkHolds;
use crate::gc::lease::LeasedChunks;
use crate::gc::on_demand::Collections;
use crate::gc::references::ReferenceTable;
use crate::gc::temporary::Holders;

/// Garbage collection of chunks, and what keeps chunks from it.
pub struct Gc {
    pub(crate) node: Arc<Node>,
    layouts: Arc<Layouts>,
    chunks: Arc<Chunks>,
    /// Chunks that jobs and readers here use.
    pub holds: ChunkHolds,
    /// What the registers here list, for the members that ask in this round.
    references: ReferenceTable,
    leased: LeasedChunks,
    collections: Collections,
    guest_writes: GuestWrites,
    holders: Holders,
}

impl Gc {
    pub fn new(layouts: &Arc<Layouts>, chunks: &Arc<Chunks>) -> Self {
        Self {
            node: layouts.node.clone(),
            layouts: layouts.clone(),
            chunks: chunks.clone(),
            holds: ChunkHolds::default(),
            references: ReferenceTable::default(),
            leased: LeasedChunks::default(),
            collections: Collections::default(),
            guest_writes: GuestWrites::default(),
            holders: Holders::default(),
        }
    }
}

impl Deref for Gc {
    type Target = Node;

    fn deref(&self) -> &Node {
        &self.node
    }
}
