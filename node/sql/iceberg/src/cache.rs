//! Keeps the scans of snapshots, so that an unchanged table costs no reading of manifests.

use std::ops::Range;
use std::sync::Arc;

use quick_cache::sync::Cache;
use quick_cache::{DefaultHashBuilder, OptionsBuilder, Weighter};
use shoal_types::Result;

use crate::metadata::AsOf;
use crate::scan::{DataFile, ScanOptions, SnapshotScan};
use crate::table::IcebergTable;

/// The cache holds about this many bytes at most.
const BYTES_MAX: u64 = 128 << 20;

/// The metadata's hash and the table's folder. The files that metadata names never change.
type Key = (blake3::Hash, String, AsOf, ScanOptions);

/// The scans that a peer has planned.
pub struct ScanCache(Option<Cache<Key, Arc<SnapshotScan>, ScanWeighter>>);

#[derive(Clone)]
struct ScanWeighter;

impl Weighter<Key, Arc<SnapshotScan>> for ScanWeighter {
    fn weight(&self, _: &Key, scan: &Arc<SnapshotScan>) -> u64 {
        let bytes = |file: &DataFile| {
            256 + file.name.len() + file.statistics.len() + file.deleted_rows.len() * size_of::<Range<u64>>()
        };
        (1024 + scan.schema.fields().size() + scan.files.iter().map(bytes).sum::<usize>()) as u64
    }
}

impl Default for ScanCache {
    fn default() -> Self {
        let options = OptionsBuilder::new().shards(1).weight_capacity(BYTES_MAX).build().ok();
        let cache =
            |options| Cache::with_options(options, ScanWeighter, DefaultHashBuilder::default(), Default::default());
        Self(options.map(cache))
    }
}

impl ScanCache {
    /// Returns the columns and files of a table in some state.
    pub async fn scan(&self, table: &IcebergTable, as_of: AsOf, options: ScanOptions) -> Result<Arc<SnapshotScan>> {
        let key = (table.digest, table.folder.clone(), as_of, options);
        if let Some(scan) = self.0.as_ref().and_then(|cache| cache.get(&key)) {
            return Ok(scan);
        }
        let scan = Arc::new(table.scan(as_of, options).await?);
        if let Some(cache) = &self.0 {
            cache.insert(key, Arc::clone(&scan));
        }
        Ok(scan)
    }
}
