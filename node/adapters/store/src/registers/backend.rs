use std::fmt;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use redb::{BackendError, StorageBackend};
use shoal_ports::DiskFile;

use super::checksums::{Checksums, PAGE_BYTES};

/// A [`DiskFile`] as redb wants to see it. Each page that is read is verified.
pub(super) struct Backend {
    pub(super) file: Box<dyn DiskFile>,
    /// Set once a sync failed: what is durable is unknown from then on.
    pub(super) sync_failed: Arc<AtomicBool>,
    pub(super) checksums: Arc<Checksums>,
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
        self.file.read_at(offset, out)?;
        Ok(self.checksums.verify(offset, out)?)
    }

    fn set_len(&self, len: u64) -> Result<(), BackendError> {
        Ok(self.file.set_len(len).inspect(|()| self.checksums.resize(len))?)
    }

    fn sync_data(&self) -> Result<(), BackendError> {
        Ok(self.file.sync().inspect_err(|_| self.sync_failed.store(true, Ordering::Release))?)
    }

    fn write(&self, offset: u64, data: &[u8]) -> Result<(), BackendError> {
        self.file.write_at(offset, data)?;
        if data.len() < PAGE_BYTES {
            // The header is only a part of the first page.
            self.checksums.record(0, &self.file.read_to_vec(0, PAGE_BYTES)?);
        } else {
            self.checksums.record(offset, data);
        }
        Ok(())
    }
}
