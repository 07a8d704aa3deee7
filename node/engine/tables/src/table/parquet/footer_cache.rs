//! Loads footers, and keeps them in the peer's cache as scans need them: sanitized.
//!
//! Sanitizing copies the whole footer. If each task did that, a scan would take time by the square of its file's size.

use std::sync::Arc;

use datafusion::datasource::physical_plan::parquet::metadata::CachedParquetMetaData;
use datafusion::execution::cache::cache_manager::{CachedFileMetadataEntry, FileMetadataCache};
use object_store::path::Path;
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
    page_index: PageIndexPolicy,
) -> ParquetResult<Arc<ParquetMetaData>> {
    // A footer with its page index serves all readers, so it replaces one without.
    let (indexed, plain) = (file.location.clone().join("indexed"), &file.location);
    let key = if page_index == PageIndexPolicy::Skip { plain } else { &indexed };
    if let Some(footer) = get(footers, &indexed, file).or_else(|| get(footers, key, file)) {
        return Ok(footer);
    }
    let read = |range| async move {
        let read = store.get_ranges(&file.location, &[range]).await;
        Ok::<_, ParquetError>(read.map_err(|error| ParquetError::External(error.into()))?.pop().unwrap_or_default())
    };
    let footer = sanitize_metadata(Arc::new(fetch_footer(file.size, guess, page_index, read).await?))?;
    let cached = Arc::new(CachedParquetMetaData::new(Arc::clone(&footer)));
    footers.remove(plain);
    footers.put(key, CachedFileMetadataEntry::new(file.clone(), cached));
    Ok(footer)
}

fn get(footers: &FileMetadataCache, key: &Path, file: &ObjectMeta) -> Option<Arc<ParquetMetaData>> {
    let entry = footers.get(key).filter(|entry| entry.is_valid_for(file))?;
    Some(Arc::clone(entry.file_metadata.as_any().downcast_ref::<CachedParquetMetaData>()?.parquet_metadata()))
}
