//! Cuts the rows of a cached dataset into blocks, which are stored, decoded and cached one by one.

use std::sync::Arc;

use bytes::Bytes;
use futures::future::try_join_all;
use serde::{Deserialize, Serialize};
use shoal_types::Result;

use super::decoded_cache::Residency;
use super::loading::Load;
use super::measure::Measure;
use super::{HandleStore, Lease, StoredValue};
use crate::Value;
use crate::encoding::CheckedEncoder;
use crate::task::signature_of;

/// A block ends with the row that reaches one of these limits.
const BLOCK_BYTES: usize = 2 << 20;
const BLOCK_MEMORY_BYTES: u64 = 8 << 20;
const BLOCK_ROWS: usize = 1 << 21;

/// Blocks that are written at the same time.
const BLOCKS_AT_ONCE: usize = 4;

/// Consecutive rows of a cached dataset.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub(crate) struct Block {
    pub(crate) stored: StoredValue,
    pub(crate) rows: usize,
}

/// The blocks that one writer has stored.
#[derive(Default, Serialize, Deserialize)]
pub struct CachedPartition {
    pub(super) blocks: Vec<Block>,
    /// Whether the rows are the pairs whose keys hash to this partition.
    pub(crate) is_partitioned_by_key: bool,
    #[serde(skip)]
    pub(crate) lease: Lease,
}

/// A few blocks that are ready to be stored.
pub struct EncodedRows {
    blocks: Vec<EncodedBlock>,
    type_name: String,
    /// Keeps the data of the handles within the rows.
    nested: Lease,
}

struct EncodedBlock {
    bytes: Bytes,
    measure: Measure,
    rows: usize,
}

impl Block {
    /// Returns the rows, on the thread of a task.
    pub(crate) fn read_blocking<T: Value + Sync>(&self, store: &Arc<HandleStore>) -> Result<Arc<Vec<T>>> {
        let rows = self.rows;
        let decode = move |stored: &StoredValue, bytes: Bytes| stored.decode::<T>(&bytes, rows);
        store.load_blocking(Load::new(&self.stored, Residency::Optional, decode)?)
    }
}

impl CachedPartition {
    pub fn append(&mut self, later: Self) {
        self.blocks.extend(later.blocks);
        self.lease.merge(later.lease);
    }

    pub(super) fn rows(&self) -> u64 {
        self.blocks.iter().map(|block| block.rows as u64).sum()
    }
}

impl EncodedRows {
    /// Encodes the next rows. Returns `None` if there are no more.
    pub fn take<T: Value>(rows: &mut std::iter::Fuse<impl Iterator<Item = T>>) -> Result<Option<Self>> {
        let blocks = std::iter::from_fn(|| EncodedBlock::take(rows).transpose()).take(BLOCKS_AT_ONCE);
        let (blocks, nested) = Lease::capture(|| blocks.collect::<Result<Vec<_>>>());
        let blocks = blocks?;
        Ok((!blocks.is_empty()).then(|| Self { blocks, type_name: signature_of::<T>(), nested }))
    }

    pub async fn write(&self, store: &HandleStore) -> Result<CachedPartition> {
        let writes: Vec<_> = self.blocks.iter().map(|block| store.write(block.bytes.clone())).collect();
        let written = try_join_all(writes).await?;
        let mut partition = CachedPartition { lease: self.nested.clone(), ..CachedPartition::default() };
        for (block, (blob, lease)) in self.blocks.iter().zip(written) {
            let stored = StoredValue { blob, measure: block.measure, type_name: self.type_name.clone() };
            partition.blocks.push(Block { stored, rows: block.rows });
            partition.lease.merge(lease);
        }
        Ok(partition)
    }
}

impl EncodedBlock {
    fn take<T: Value>(source: &mut impl Iterator<Item = T>) -> Result<Option<Self>> {
        let mut bytes = Vec::new();
        let mut measure = Measure::default();
        let mut rows = 0;
        let mut encoder = CheckedEncoder::default();
        for row in source.take(BLOCK_ROWS) {
            encoder.encode(&row, &mut bytes)?;
            measure.add(&row)?;
            rows += 1;
            if bytes.len() >= BLOCK_BYTES || measure.memory_bytes >= BLOCK_MEMORY_BYTES {
                break;
            }
        }
        Ok((rows > 0).then(|| Self { bytes: bytes.into(), measure, rows }))
    }
}
