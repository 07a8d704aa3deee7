//! Copies a stored lock file or wheel to this peer's disk, one chunk at a time.

use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use shoal_ports::{TableSource, TaskIo};
use shoal_types::{Error, ErrorClass, Result};
use tokio::io::AsyncWriteExt;

use super::cache::disk_error;
use super::lock_file::changed;

/// A read is repeated so often while the mesh recovers from a death, with this pause.
const RETRIES_MAX: u32 = 10;
const RETRY_PAUSE: Duration = Duration::from_secs(1);

pub(super) async fn fetch(io: &Arc<dyn TaskIo>, name: &str, bytes_max: u64, target: &Path) -> Result<()> {
    let missing = || {
        let hint = "send the packages again: by a new shoal.connect(packages=…), or with shoal packages; \
                    a job on local files needs shoal packages --local";
        Error::invalid(format!("'{name}' is not stored"), hint)
    };
    let store = io.table_store().ok_or_else(missing)?;
    let found = with_retries(|| store.find(name)).await?.ok_or_else(missing)?;
    if found.bytes > bytes_max {
        return Err(changed(name));
    }
    let manifest = match found.file.source {
        TableSource::Object(_, manifest) => manifest,
        TableSource::Local { path, .. } => return tokio::fs::copy(path, target).await.map(drop).map_err(disk_error),
        TableSource::Remote(_) => return Err(missing()),
    };
    let mut file = tokio::fs::File::create(target).await.map_err(disk_error)?;
    if let Some(bytes) = &manifest.inline {
        file.write_all(bytes).await.map_err(disk_error)?;
    }
    for chunk in &manifest.chunks {
        let (bytes, _) = with_retries(|| io.read_chunk(chunk.id, None)).await?;
        file.write_all(&bytes).await.map_err(disk_error)?;
    }
    file.flush().await.map_err(disk_error)
}

async fn with_retries<T, F: Future<Output = Result<T>>>(read: impl Fn() -> F) -> Result<T> {
    for _ in 0..RETRIES_MAX {
        match read().await {
            Err(error) if matches!(error.class(), ErrorClass::Retry) => {}
            outcome => return outcome,
        }
        tokio::time::sleep(RETRY_PAUSE).await;
    }
    read().await
}
