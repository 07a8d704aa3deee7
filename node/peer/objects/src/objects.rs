//! Objects: a stream of bytes in, a manifest under a name; and back.

pub mod append;
pub(crate) mod append_payload;
pub mod backup;
pub mod bucket_records;
pub(crate) mod copy;
pub(crate) mod cors;
pub(crate) mod delete_version;
pub(crate) mod format_detection;
pub mod held_bytes;
pub(crate) mod ingest;
pub mod limits;
pub(crate) mod md5_hasher;
pub(crate) mod mesh_lock;
pub mod multipart;
pub mod put;
pub mod quota;
pub mod read;
pub mod request;
pub mod staged;
pub mod streams;
pub(crate) mod tail_merge;
pub mod unpublished;
pub(crate) mod upload;
pub mod upload_memory;

use std::ops::Deref;
use std::sync::Arc;

use shoal_cluster::common::node::Node;
use shoal_cluster::consensus::Consensus;

use crate::chunks::Chunks;
use crate::gc::Gc;
use crate::metadata::Metadata;
use crate::metadata::key_locks::KeyLocks;
use crate::objects::bucket_records::KnownBuckets;
use crate::objects::md5_hasher::threads::Md5Threads;
use crate::objects::quota::Quotas;
use crate::objects::upload_memory::UploadMemory;

/// Puts, appends, copies and reads objects for the clients of this peer.
pub struct Objects {
    pub(crate) node: Arc<Node>,
    consensus: Arc<Consensus>,
    metadata: Arc<Metadata>,
    chunks: Arc<Chunks>,
    gc: Arc<Gc>,
    quotas: Quotas,
    /// Locks a name during an append.
    append_locks: KeyLocks,
    known_buckets: KnownBuckets,
    upload_memory: UploadMemory,
    md5_threads: Md5Threads,
}

impl Objects {
    pub fn new(consensus: &Arc<Consensus>, metadata: &Arc<Metadata>, chunks: &Arc<Chunks>, gc: &Arc<Gc>) -> Self {
        Self {
            node: metadata.node.clone(),
            consensus: consensus.clone(),
            metadata: metadata.clone(),
            chunks: chunks.clone(),
            gc: gc.clone(),
            quotas: Quotas::default(),
            append_locks: KeyLocks::default(),
            known_buckets: KnownBuckets::default(),
            upload_memory: UploadMemory::default(),
            md5_threads: Md5Threads::default(),
        }
    }
}

impl Deref for Objects {
    type Target = Node;

    fn deref(&self) -> &Node {
        &self.node
    }
}
