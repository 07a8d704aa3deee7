use std::fmt;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};

use redb::{BackendError, StorageBackend};
use shoal_ports::DiskFile;

/// A [`DiskFile`] as redb wants to see it.
pub(super) struct Backend {
    pub(super) file: Box<dyn DiskFile>,
    /// Set once a sync failed: what is durable is unknown from then on.
    pub(super) sync_failed: Arc<AtomicBool>,
    /// Follows the length of the file.
    pub(super) file_bytes: Arc<AtomicU64>,
}

impl fmt::Debug for Backend {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Backend").finish_non_exhaustive()
    }
}

impl StorageBackend for Backend {
    fn len(&self) -> Result<u64, BackendError> {
        Ok(self.file.len()?)
    }

    fn read(&self, offset: u64, out: &mut [u8]) -> Result<(), BackendError> {
        Ok(self.file.read_at(offset, out)?)
    }

    fn set_len(&self, len: u64) -> Result<(), BackendError> {
        Ok(self.file.set_len(len).inspect(|()| self.file_bytes.store(len, Ordering::Relaxed))?)
    }

    fn sync_data(&self) -> Result<(), BackendError> {
        Ok(self.file.sync().inspect_err(|_| self.sync_failed.store(true, Ordering::Release))?)
    }

    fn write(&self, offset: u64, data: &[u8]) -> Result<(), BackendError> {
        Ok(self.file.write_at(offset, data)?)
    }
}
