//! Restores missing replicas, removes surplus ones, and scrubs the disk.

pub(crate) mod incoming;
pub(crate) mod merkle_diff;
pub(crate) mod over_replicated;
pub(crate) mod progress;
pub(crate) mod re_replication;
pub(crate) mod round;
pub(crate) mod scheduler;
pub mod scrub;
pub(crate) mod site_quota;
pub(crate) mod skipped_targets;
pub(crate) mod source;
pub(crate) mod throttle;

use std::ops::Deref;
use std::sync::Arc;
use std::sync::atomic::AtomicBool;

use parking_lot::Mutex;
use shoal_cluster::common::merkle::PublishedTrees;
use shoal_cluster::common::node::Node;
use shoal_cluster::layout::Layouts;

use crate::chunks::Chunks;
use crate::metadata::Metadata;
use crate::repair::progress::RecoveryTracker;

/// Keeps every chunk of this peer on all of its owners.
pub struct Repair {
    pub(crate) node: Arc<Node>,
    layouts: Arc<Layouts>,
    metadata: Arc<Metadata>,
    chunks: Arc<Chunks>,
    /// Bounds how many chunks repair moves at once.
    throttle: throttle::RecoveryThrottle,
    /// Bounds the rate of repair between sites.
    site_quota: Mutex<site_quota::TokenBucket>,
    progress: RecoveryTracker,
    /// Merkle trees over the chunks here, for others to compare.
    pub chunk_trees: PublishedTrees,
    /// Whether a scrub on demand is running.
    is_scrubbing: AtomicBool,
}

impl Repair {
    pub fn new(layouts: &Arc<Layouts>, metadata: &Arc<Metadata>, chunks: &Arc<Chunks>) -> Self {
        Self {
            node: layouts.node.clone(),
            layouts: layouts.clone(),
            metadata: metadata.clone(),
            chunks: chunks.clone(),
            throttle: throttle::RecoveryThrottle::default(),
            site_quota: Mutex::default(),
            progress: RecoveryTracker::default(),
            chunk_trees: PublishedTrees::default(),
            is_scrubbing: AtomicBool::new(false),
        }
    }
}

impl Deref for Repair {
    type Target = Node;

    fn deref(&self) -> &Node {
        &self.node
    }
}
