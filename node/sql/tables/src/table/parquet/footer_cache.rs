//! Loads footers, and keeps them in the peer's cache as scans need them: with their page index, and sanitized.
//!
//! Given a footer without a page index, DataFusion would load one itself and trust its bounds. It would also copy the
//! whole footer in each task, so a scan would take time by the square of its file's size.

use std::sync::Arc;

use datafusion::datasource::physical_plan::parquet::metadata::CachedParquetMetaData;
use datafusion::execution::cache::cache_manager::{CachedFileMetadataEntry, FileMetadataCache};
use object_store::{ObjectMeta, ObjectStore};
use parquet::errors::{ParquetError, Result as ParquetResult};
use parquet::file::metadata::{PageIndexPolicy, ParquetMetaData};
use shoal_arrow::parquet_footer::fetch_footer;

use super::sanitize_statistics::sanitize_metadata;

/// Returns a file's footer from the cache, or reads it. The first read takes `guess` bytes from the file's end.
pub(super) async fn load(
    footers: &FileMetadataCache,
    store: &dyn ObjectStore,
    file: &ObjectMeta,
    guess: Option<usize>,
) -> ParquetResult<Arc<ParquetMetaData>> {
    let key = file.location.clone().join("sanitized");
    if let Some(entry) = footers.get(&key).filter(|entry| entry.is_valid_for(file))
        && let Some(cached) = entry.file_metadata.as_any().downcast_ref::<CachedParquetMetaData>()
    {
        return Ok(Arc::clone(cached.parquet_metadata()));
    }
    let read = |range| async move {
        let read = store.get_ranges(&file.location, &[range]).await;
        Ok::<_, ParquetError>(read.map_err(|error| ParquetError::External(error.into()))?.pop().unwrap_or_default())
    };
    let footer = sanitize_metadata(Arc::new(fetch_footer(file.size, guess, PageIndexPolicy::Optional, read).await?))?;
    let cached = Arc::new(CachedParquetMetaData::new(Arc::clone(&footer)));
    footers.put(&key, CachedFileMetadataEntry::new(file.clone(), cached));
    Ok(footer)
}
