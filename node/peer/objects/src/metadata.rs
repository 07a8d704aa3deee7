//! Names, buckets and versions as linearizable records, with their listing,
//! anti-entropy and the removal of tombstones.

pub(crate) mod anti_entropy;
pub(crate) mod attributes;
pub(crate) mod buckets;
pub mod conditional_write;
pub(crate) mod delimited_listing;
mod expiry;
pub mod history;
pub(crate) mod key_locks;
pub(crate) mod lifecycle;
pub mod listing;
pub(crate) mod moved_registers;
pub(crate) mod name_write;
pub(crate) mod names;
pub(crate) mod read_repair;
pub(crate) mod removal;
pub mod salvage;
pub(crate) mod scan_here;
pub mod streams;
mod survey;
pub mod system_record;
pub(crate) mod tombstone_gc;
pub mod version_id;
pub(crate) mod versioned_write;
pub mod versions;

use std::ops::Deref;
use std::sync::Arc;

use shoal_cluster::common::node::Node;
use shoal_cluster::consensus::Consensus;
use shoal_cluster::layout::Layouts;

use crate::metadata::buckets::BucketCache;
use crate::metadata::key_locks::KeyLocks;
use crate::metadata::moved_registers::HandoverCursor;
use crate::metadata::tombstone_gc::CleanupStatus;

/// The records of names, buckets and versions.
pub struct Metadata {
    /// The node that it runs on.
    pub node: Arc<Node>,
    consensus: Arc<Consensus>,
    pub(crate) layouts: Arc<Layouts>,
    /// Cached settings of buckets.
    buckets: BucketCache,
    /// Locks a name while it is written.
    write_locks: KeyLocks,
    handover: HandoverCursor,
    /// The layout under which this peer has deleted all registers that it is no
    /// acceptor of.
    pub cleanup_status: CleanupStatus,
}

impl Metadata {
    pub fn new(layouts: &Arc<Layouts>, consensus: &Arc<Consensus>) -> Self {
        Self {
            node: layouts.node.clone(),
            consensus: consensus.clone(),
            layouts: layouts.clone(),
            buckets: BucketCache::default(),
            write_locks: KeyLocks::default(),
            handover: HandoverCursor::default(),
            cleanup_status: CleanupStatus::default(),
        }
    }
}

impl Deref for Metadata {
    type Target = Node;

    fn deref(&self) -> &Node {
        &self.node
    }
}
