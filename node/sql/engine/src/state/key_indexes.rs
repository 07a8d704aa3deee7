//! Caches the indexes by which materialized views find the rows of a key.

use std::sync::Arc;

use arrow::array::{Array, BinaryArray, RecordBatch, UInt32Array};
use quick_cache::sync::Cache;
use quick_cache::{DefaultHashBuilder, OptionsBuilder, Weighter};

/// The key of a file, and the columns by which it is sorted.
pub(crate) type IndexName = (String, Vec<String>);

pub(crate) struct KeyIndexCache(pub(crate) Option<Cache<IndexName, Arc<KeyIndex>, IndexBytes>>);

#[derive(Clone)]
pub(crate) struct IndexBytes;

/// The rows of one block.
pub(crate) struct KeyIndex {
    pub(crate) rows: RecordBatch,
    /// Their keys in Arrow's row format, sorted.
    pub(crate) keys: BinaryArray,
    /// The row of each of those.
    pub(crate) places: UInt32Array,
}

impl KeyIndexCache {
    pub(crate) fn new(bytes_max: u64) -> Self {
        let options =
            OptionsBuilder::new().shards(1).estimated_items_capacity(1_024).weight_capacity(bytes_max).build();
        let cache =
            |options| Cache::with_options(options, IndexBytes, DefaultHashBuilder::default(), Default::default());
        Self(options.ok().map(cache))
    }
}

impl Weighter<IndexName, Arc<KeyIndex>> for IndexBytes {
    fn weight(&self, _: &IndexName, index: &Arc<KeyIndex>) -> u64 {
        // The columns may share one buffer.
        let columns =
            index.rows.columns().iter().map(|column| column.to_data().get_slice_memory_size().unwrap_or(0) + 512);
        (columns.sum::<usize>() + index.keys.get_array_memory_size() + index.places.get_array_memory_size()) as u64
    }
}
