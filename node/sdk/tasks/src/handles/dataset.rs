//! The handle of a cached dataset, and the index of its blocks.

use std::fmt;
use std::marker::PhantomData;
use std::sync::Arc;

use futures::future::{BoxFuture, FutureExt};
use serde::{Deserialize, Deserializer, Serialize, Serializer};
use shoal_types::{ChunkRef, Result};

use super::broadcast::decode_value;
use super::decoded_cache::Residency;
use super::loading::Load;
use super::{Block, CachedPartition, EncodedValue, Handle, HandleStore, Lease, StoredValue};
use crate::Value;
use crate::task::signature_of;

/// Values from a driver get a partition for so many bytes, up to [`SMALL_PARTITIONS_MAX`] of them.
const SMALL_PARTITION_BYTES: u64 = 256 << 10;
const SMALL_PARTITIONS_MAX: u64 = 16;

/// Beyond that, they get a partition for so many bytes.
const LARGE_PARTITION_BYTES: u64 = 16 << 20;

/// A handle to rows that the mesh keeps for later jobs. `Mesh::cache` and `Mesh::cache_values` create it.
///
/// Pass it in the arguments of a pipeline, and read it with `Sources::cached`. It is cheap to clone and to serialize.
/// The rows are replicated, and stay until the last clone is dropped and the jobs that were given one have ended.
pub struct Cached<T> {
    pub(crate) index: Arc<StoredValue>,
    rows: u64,
    lease: Arc<Lease>,
    row: PhantomData<fn() -> T>,
}

/// The blocks of a dataset in order. The bounds of partitions need not be those of blocks.
#[derive(Serialize, Deserialize)]
pub(crate) struct BlockIndex {
    pub(crate) blocks: Vec<Block>,
    pub(crate) partition_rows: Vec<u64>,
    pub(crate) is_partitioned_by_key: bool,
}

impl<T> Cached<T> {
    /// The number of rows.
    pub fn len(&self) -> u64 {
        self.rows
    }

    /// Whether it has no rows.
    pub fn is_empty(&self) -> bool {
        self.rows == 0
    }

    fn new(index: StoredValue, rows: u64, lease: Lease) -> Self {
        Self { index: Arc::new(index), rows, lease: Arc::new(lease), row: PhantomData }
    }
}

impl HandleStore {
    /// Takes over the partitions that the tasks of a job have written.
    pub async fn cache_partitions<T>(&self, partitions: Vec<CachedPartition>) -> Result<Cached<T>> {
        let partition_rows = partitions.iter().map(CachedPartition::rows).collect();
        let is_partitioned_by_key = partitions.iter().all(|partition| partition.is_partitioned_by_key);
        let blocks: Vec<Block> = partitions.into_iter().flat_map(|partition| partition.blocks).collect();
        let lease = self.lease(chunks_of(&blocks)).await?;
        self.write_index(BlockIndex { blocks, partition_rows, is_partitioned_by_key }, lease).await
    }

    /// Makes a dataset of the rows that this peer has written.
    pub async fn cache_rows<T>(&self, written: &CachedPartition) -> Result<Cached<T>> {
        let bytes: u64 = written.blocks.iter().map(|block| block.stored.blob.bytes()).sum();
        let partitions = (bytes / SMALL_PARTITION_BYTES).min(SMALL_PARTITIONS_MAX).max(bytes / LARGE_PARTITION_BYTES);
        let partition_rows = even_shares(written.rows(), partitions.min(written.rows()));
        let index = BlockIndex { blocks: written.blocks.clone(), partition_rows, is_partitioned_by_key: false };
        self.write_index(index, written.lease.clone()).await
    }

    /// Reads one block for a driver, without caching it. Returns `None` behind the last block.
    pub async fn read_block<T: Value>(self: &Arc<Self>, cached: &Cached<T>, number: usize) -> Result<Option<Vec<T>>> {
        let index = self.read_index(&cached.index).await?;
        let Some(block) = index.blocks.get(number) else { return Ok(None) };
        block.stored.decode(&self.read(&block.stored.blob).await?, block.rows).map(Some)
    }

    pub(crate) async fn read_index(self: &Arc<Self>, index: &StoredValue) -> Result<Arc<BlockIndex>> {
        self.load(Load::new(index, Residency::Required, decode_value::<BlockIndex>)?).await
    }

    async fn write_index<T>(&self, index: BlockIndex, mut lease: Lease) -> Result<Cached<T>> {
        let (stored, index_lease) = EncodedValue::new(&index, self)?.write(self).await?;
        lease.merge(index_lease);
        Ok(Cached::new(stored, index.partition_rows.iter().sum(), lease))
    }
}

/// Splits a number of rows into at least one share. The shares differ by one at most.
pub(crate) fn even_shares(rows: u64, count: u64) -> Vec<u64> {
    let count = count.max(1);
    (0..count).map(|share| rows / count + u64::from(share < rows % count)).collect()
}

fn chunks_of(blocks: &[Block]) -> Vec<ChunkRef> {
    blocks.iter().flat_map(|block| block.stored.blob.chunks()).cloned().collect()
}

impl<T> Handle for Cached<T> {
    fn adopt<'a>(&'a self, store: &'a Arc<HandleStore>) -> BoxFuture<'a, Result<Self>> {
        async move {
            let mut chunks = chunks_of(&store.read_index(&self.index).await?.blocks);
            chunks.extend_from_slice(self.index.blob.chunks());
            let lease = store.explain_loss(store.lease(chunks).await).await?;
            Ok(Self { lease: Arc::new(lease), ..self.clone() })
        }
        .boxed()
    }
}

impl<T> Clone for Cached<T> {
    fn clone(&self) -> Self {
        Self { index: self.index.clone(), rows: self.rows, lease: self.lease.clone(), row: PhantomData }
    }
}

impl<T> fmt::Debug for Cached<T> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct(&signature_of::<Self>()).field("rows", &self.rows).finish()
    }
}

impl<T> Serialize for Cached<T> {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        self.lease.note_serialized();
        (&*self.index, self.rows).serialize(serializer)
    }
}

impl<'de, T> Deserialize<'de> for Cached<T> {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        let (index, rows) = Deserialize::deserialize(deserializer)?;
        Ok(Self::new(index, rows, Lease::default()))
    }
}
