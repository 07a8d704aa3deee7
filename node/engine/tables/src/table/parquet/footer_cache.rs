//! Keeps footers in the peer's cache as scans need them: with their page index, and sanitized.
//!
//! Either step copies the whole footer. If each task took them, a scan would take time by the square of its file's size.

use std::sync::Arc;

use datafusion::datasource::physical_plan::parquet::metadata::CachedParquetMetaData;
use datafusion::execution::cache::cache_manager::{CachedFileMetadataEntry, FileMetadataCache};
use object_store::ObjectMeta;
use object_store::path::Path;
use parquet::file::metadata::ParquetMetaData;

pub(super) fn get(footers: &FileMetadataCache, file: &ObjectMeta) -> Option<Arc<ParquetMetaData>> {
    let entry = footers.get(&key_of(file)).filter(|entry| entry.is_valid_for(file))?;
    Some(Arc::clone(entry.file_metadata.as_any().downcast_ref::<CachedParquetMetaData>()?.parquet_metadata()))
}

/// Keeps a sanitized footer in place of the one that DataFusion has cached.
pub(super) fn put(footers: &FileMetadataCache, file: &ObjectMeta, footer: &Arc<ParquetMetaData>) {
    let footer = Arc::new(CachedParquetMetaData::new(Arc::clone(footer)));
    footers.put(&key_of(file), CachedFileMetadataEntry::new(file.clone(), footer));
    footers.remove(&file.location);
}

fn key_of(file: &ObjectMeta) -> Path {
    file.location.clone().join("sanitized")
}
