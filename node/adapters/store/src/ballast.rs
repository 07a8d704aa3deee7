//! Keeps a file that is deleted when other programs have taken all of the disk, so that objects can still be removed.

use std::io;
use std::sync::Arc;

use parking_lot::Mutex;
use shoal_ports::Disk;

const FILE: &str = "ballast";

/// The part of the reserve that no other program can take.
pub(crate) struct Ballast {
    disk: Arc<dyn Disk>,
    /// Whether the file is known to be whole.
    is_whole: Mutex<bool>,
}

impl Ballast {
    /// Enough for a peer to start, and for some thousand removals.
    pub(crate) const BYTES: u64 = 4 << 20;

    pub(crate) fn new(disk: Arc<dyn Disk>) -> Self {
        Self { disk, is_whole: Mutex::new(false) }
    }

    /// Writes the file, unless it is there or room is short. It is never synced.
    pub(crate) fn restore(&self) {
        let mut is_whole = self.is_whole.lock();
        if !*is_whole && self.disk.free_bytes().is_ok_and(|free_bytes| free_bytes >= 4 * Self::BYTES) {
            *is_whole = self.write().inspect_err(|error| tracing::info!(%error, "could not write the ballast")).is_ok();
        }
    }

    /// Deletes the file. Returns whether it was there.
    pub(crate) fn release(&self) -> bool {
        let mut is_whole = self.is_whole.lock();
        *is_whole = false;
        self.disk.remove(FILE).is_ok()
    }

    fn write(&self) -> io::Result<()> {
        let file = self.disk.open(FILE, true)?;
        if file.len()? >= Self::BYTES {
            return Ok(());
        }
        // A file system that compresses would store zeros in no space.
        let mut noise = vec![0; 1 << 20];
        blake3::Hasher::new().finalize_xof().fill(&mut noise);
        (0..Self::BYTES).step_by(noise.len()).try_for_each(|at| file.write_at(at, &noise))
    }
}
