//! A view of the database's file that keeps all changes in memory.
//!
//! redb verifies a database only while it opens it, and then commits. A second instance on this view can do that
//! while the first one serves reads.

use std::sync::{Mutex, MutexGuard, PoisonError};
use std::{fmt, io};

use redb::{BackendError, StorageBackend};
use shoal_ports::DiskFile;

/// The file must not change while this exists.
pub(super) struct Overlay {
    file: Box<dyn DiskFile>,
    file_bytes: u64,
    changes: Mutex<Changes>,
}

struct Changes {
    length: u64,
    /// The offset and bytes of each write, oldest first. Opening a database makes only a few.
    writes: Vec<(u64, Vec<u8>)>,
}

impl Overlay {
    pub(super) fn new(file: Box<dyn DiskFile>) -> io::Result<Self> {
        let file_bytes = file.len()?;
        Ok(Self { file, file_bytes, changes: Mutex::new(Changes { length: file_bytes, writes: Vec::new() }) })
    }

    fn changes(&self) -> MutexGuard<'_, Changes> {
        self.changes.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl fmt::Debug for Overlay {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Overlay").finish_non_exhaustive()
    }
}

impl StorageBackend for Overlay {
    fn len(&self) -> Result<u64, BackendError> {
        Ok(self.changes().length)
    }

    fn read(&self, offset: u64, out: &mut [u8]) -> Result<(), BackendError> {
        let end = offset + out.len() as u64;
        let (stored, added) = out.split_at_mut(end.min(self.file_bytes).saturating_sub(offset) as usize);
        if !stored.is_empty() {
            self.file.read_at(offset, stored)?;
        }
        added.fill(0);
        for (at, bytes) in &self.changes().writes {
            let (from, to) = (offset.max(*at), end.min(at + bytes.len() as u64));
            if from < to {
                let written = &bytes[(from - at) as usize..(to - at) as usize];
                out[(from - offset) as usize..(to - offset) as usize].copy_from_slice(written);
            }
        }
        Ok(())
    }

    fn set_len(&self, len: u64) -> Result<(), BackendError> {
        self.changes().length = len;
        Ok(())
    }

    fn sync_data(&self) -> Result<(), BackendError> {
        Ok(())
    }

    fn write(&self, offset: u64, data: &[u8]) -> Result<(), BackendError> {
        self.changes().writes.push((offset, data.to_vec()));
        Ok(())
    }
}
