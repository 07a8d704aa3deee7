//! Gives each process its own copy of a file that went along.
//!
//! A link would let processes see each other's writes, and permissions do not stop root.
//! Copying a large file for each of thousands of processes would be slow. So a large copy that
//! its process has left unchanged becomes a *spare*, which the next process gets by a rename.

use std::collections::VecDeque;
use std::fs::{self, File};
use std::io::{self, BufRead, BufReader, Read};
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::{Duration, SystemTime};

use parking_lot::Mutex;

/// A copy of up to this many bytes is not worth keeping as a spare.
const SMALL_BYTES_MAX: u64 = 1 << 20;

/// Spares take up to this many bytes, or are a single file; the oldest go first.
const SPARE_BYTES_MAX: u64 = 8 << 30;

/// A copy is dated back by this much, so that a write changes its time even on a file system
/// with a coarse clock.
const DATED_BACK: Duration = Duration::from_secs(2);

/// Files are compared in pieces of this many bytes.
const PIECE_BYTES: usize = 64 << 10;

/// A file in the folder of one process. Its methods block.
#[derive(Debug)]
pub(crate) struct PrivateCopy {
    original: PathBuf,
    path: PathBuf,
    stamp: Stamp,
    spares: Arc<Spares>,
}

/// Unchanged copies that no process uses.
#[derive(Debug)]
pub(crate) struct Spares {
    dir: PathBuf,
    /// Whether the file system changes a file's times at every kind of write.
    dates_all_writes: bool,
    named: AtomicU64,
    spares: Mutex<VecDeque<Spare>>,
}

#[derive(Debug)]
struct Spare {
    original: PathBuf,
    path: PathBuf,
    bytes: u64,
}

/// What changes when a file is written to, replaced, linked or given other permissions.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct Stamp {
    inode: u64,
    bytes: u64,
    mode: u32,
    links: u64,
    modified: (i64, i64),
    /// No process can set this time back.
    changed: (i64, i64),
}

impl PrivateCopy {
    /// Puts a copy of `original` at `path`, in place of what is there.
    pub(crate) fn make(original: PathBuf, path: PathBuf, spares: Arc<Spares>) -> io::Result<Self> {
        // Mostly nothing is there.
        let _ = fs::remove_file(&path);
        if !spares.move_one(&original, &path) {
            fs::copy(&original, &path)?;
        }
        File::open(&path)?.set_modified(SystemTime::now() - DATED_BACK)?;
        Ok(Self { stamp: Stamp::of(&path)?, original, path, spares })
    }

    pub(crate) fn path(&self) -> &Path {
        &self.path
    }

    /// What it was before the process began.
    pub(crate) fn as_sent(&self) -> SentFile {
        SentFile { stamp: self.stamp, original: self.original.clone() }
    }

    pub(crate) fn is_unchanged(&self) -> bool {
        Stamp::of(&self.path).is_ok_and(|stamp| stamp == self.stamp)
            && (self.spares.dates_all_writes || have_same_bytes(&self.path, &self.original).unwrap_or(false))
    }

    /// Keeps it as a spare if it is large and unchanged. No process may have it open any more.
    pub(crate) fn give_back(self) {
        if self.stamp.bytes > SMALL_BYTES_MAX && self.is_unchanged() {
            self.spares.keep(self.original, &self.path, self.stamp.bytes);
        }
    }
}

impl Spares {
    /// Spares that lie in `dir`, which is on the file system of the processes' folders.
    pub(crate) fn new(dir: PathBuf) -> Self {
        Self { dates_all_writes: dates_all_writes(&dir), dir, named: AtomicU64::new(0), spares: Mutex::default() }
    }

    /// Moves a spare of `original` to `target`. Returns whether there was one.
    fn move_one(&self, original: &Path, target: &Path) -> bool {
        let mut spares = self.spares.lock();
        let at = spares.iter().rposition(|spare| spare.original == original);
        at.and_then(|at| spares.remove(at)).is_some_and(|spare| fs::rename(spare.path, target).is_ok())
    }

    fn keep(&self, original: PathBuf, copy: &Path, bytes: u64) {
        let path = self.dir.join(format!("spare-{}", self.named.fetch_add(1, Ordering::Relaxed)));
        if fs::rename(copy, &path).is_err() {
            return;
        }
        let mut spares = self.spares.lock();
        spares.push_back(Spare { original, path, bytes });
        while spares.len() > 1 && spares.iter().map(|spare| spare.bytes).sum::<u64>() > SPARE_BYTES_MAX {
            if let Some(oldest) = spares.pop_front() {
                // What stays is removed at the peer's next start.
                let _ = fs::remove_file(oldest.path);
            }
        }
    }
}

impl Stamp {
    pub(crate) fn of(path: &Path) -> io::Result<Self> {
        let file = fs::symlink_metadata(path)?;
        Ok(Self {
            inode: file.ino(),
            bytes: file.len(),
            mode: file.mode(),
            links: file.nlink(),
            modified: (file.mtime(), file.mtime_nsec()),
            changed: (file.ctime(), file.ctime_nsec()),
        })
    }
}

/// A file that went along, as its process got it.
pub(crate) struct SentFile {
    stamp: Stamp,
    original: PathBuf,
}

impl SentFile {
    /// Whether the copy was neither written to nor replaced. Permissions and links may differ.
    pub(crate) fn is_unwritten(&self, copy: &Path) -> bool {
        let Stamp { inode, bytes, modified, .. } = self.stamp;
        Stamp::of(copy).is_ok_and(|now| (now.inode, now.bytes, now.modified) == (inode, bytes, modified))
    }

    /// Whether the copy has other content than it came with.
    pub(crate) fn is_changed(&self, copy: &Path) -> bool {
        self.is_overwritten(copy) || Stamp::of(copy).is_ok_and(|now| now.bytes != self.stamp.bytes)
    }

    /// Whether the copy has other content than it came with, and not only more.
    pub(crate) fn is_overwritten(&self, copy: &Path) -> bool {
        !self.is_unwritten(copy) && !begins_with(copy, &self.original).unwrap_or(false)
    }
}

/// Whether a file system is known to date writes through `mmap`. tmpfs, for one, does not.
#[cfg(target_os = "linux")]
fn dates_all_writes(dir: &Path) -> bool {
    const EXT4: u32 = 0xEF53;
    const XFS: u32 = 0x5846_5342;
    const BTRFS: u32 = 0x9123_683E;
    const OVERLAY: u32 = 0x794C_7630;
    rustix::fs::statfs(dir).is_ok_and(|system| [EXT4, XFS, BTRFS, OVERLAY].contains(&(system.f_type as u32)))
}

#[cfg(not(target_os = "linux"))]
fn dates_all_writes(_: &Path) -> bool {
    false
}

fn have_same_bytes(one: &Path, other: &Path) -> io::Result<bool> {
    Ok(fs::metadata(one)?.len() == fs::metadata(other)?.len() && begins_with(one, other)?)
}

/// Whether `file` begins with the bytes of `prefix`. A shorter file is an error.
fn begins_with(file: &Path, prefix: &Path) -> io::Result<bool> {
    let (mut one, mut other) = (BufReader::with_capacity(PIECE_BYTES, File::open(prefix)?), File::open(file)?);
    let mut theirs = vec![0; PIECE_BYTES];
    loop {
        let ours = one.fill_buf()?;
        let bytes = ours.len();
        if bytes == 0 {
            return Ok(true);
        }
        other.read_exact(&mut theirs[..bytes])?;
        if *ours != theirs[..bytes] {
            return Ok(false);
        }
        one.consume(bytes);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_write_that_the_file_system_does_not_date_is_found_in_the_bytes() {
        let dir = tempfile::tempdir().unwrap();
        let (original, mut bytes) = (dir.path().join("original"), vec![7; 3 * PIECE_BYTES + 1]);
        fs::write(&original, &bytes).unwrap();
        let spares = Spares { dates_all_writes: false, ..Spares::new(dir.path().into()) };
        let mut copy = PrivateCopy::make(original, dir.path().join("copy"), Arc::new(spares)).unwrap();
        assert!(copy.is_unchanged());
        bytes[3 * PIECE_BYTES] = 8;
        fs::write(copy.path(), &bytes).unwrap();
        copy.stamp = Stamp::of(copy.path()).unwrap();
        assert!(!copy.is_unchanged());
    }
}
