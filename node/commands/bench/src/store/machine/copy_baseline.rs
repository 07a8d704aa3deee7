//! Measures plain file copies just before and just after a mesh's puts.

use std::fs;
use std::path::{Path, PathBuf};
use std::time::Duration;

use shoal_cli::failure::Failure;

use super::super::scratch::{Scratch, blocking};
use super::disk;
use crate::statistics::mb_per_second;
use crate::store::setup::LARGE_AT_ONCE;

/// Timed copies of the files of a [`Scratch`].
///
/// A system may hand out recently used memory faster than other memory, so deleting copies would
/// speed up the next ones. All copies are therefore kept, and the puts in between get no better and
/// no worse memory.
pub(in super::super) struct CopyBaseline {
    dir: PathBuf,
    bytes: u64,
    rounds: u32,
    copy: Duration,
    checked_copy: Duration,
}

impl CopyBaseline {
    /// Copies will go into `dir`, which is created. The caller removes it.
    pub(in super::super) fn new(dir: PathBuf, scratch: &Scratch) -> Self {
        Self { dir, bytes: scratch.bytes(), rounds: 0, copy: Duration::ZERO, checked_copy: Duration::ZERO }
    }

    /// Copies all files twice, plainly and hashed. The order alternates between rounds.
    pub(in super::super) async fn round(&mut self, scratch: &Scratch) -> Result<(), Failure> {
        let (files, dir) = (scratch.files().to_vec(), self.dir.clone());
        let round = self.rounds;
        let (copy, checked) = blocking(move || {
            fs::create_dir_all(&dir).map_err(|error| Failure::file("make the directory", &dir, &error))?;
            let plain = |dir: &Path| disk::copy_into(&dir.join(format!("copies-{round}")), &files, LARGE_AT_ONCE);
            let checked =
                |dir: &Path| disk::checked_copy_into(&dir.join(format!("checked-{round}")), &files, LARGE_AT_ONCE);
            if round.is_multiple_of(2) {
                let copy = plain(&dir)?;
                Ok((copy, checked(&dir)?))
            } else {
                let checked = checked(&dir)?;
                Ok((plain(&dir)?, checked))
            }
        })
        .await?;
        self.rounds += 1;
        self.copy += copy;
        self.checked_copy += checked;
        Ok(())
    }

    pub(in super::super) fn copy_mb_per_second(&self) -> f64 {
        mb_per_second(self.bytes * u64::from(self.rounds), self.copy)
    }

    pub(in super::super) fn checked_copy_mb_per_second(&self) -> f64 {
        mb_per_second(self.bytes * u64::from(self.rounds), self.checked_copy)
    }
}
