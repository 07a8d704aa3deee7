//! Blocking operations on the files of a backup in a local folder.

use std::collections::BTreeMap;
use std::fs::{self, DirBuilder, File};
use std::io::{self, Write};
use std::os::unix::fs::DirBuilderExt;
use std::path::Path;

use rustix::io::Errno;

const TEMPORARY_PREFIX: &str = ".shoal-";

/// Whether a file name is that of an unfinished [`write`].
pub(super) fn is_temporary(file_name: &str) -> bool {
    file_name.starts_with(TEMPORARY_PREFIX)
}

pub(super) fn unless_absent<T>(outcome: io::Result<T>) -> io::Result<Option<T>> {
    match outcome {
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(None),
        outcome => outcome.map(Some),
    }
}

/// Lists the files below a folder, with their lengths.
pub(super) fn list(folder: &Path) -> io::Result<BTreeMap<String, u64>> {
    let mut files = BTreeMap::new();
    for entry in unless_absent(fs::read_dir(folder))?.into_iter().flatten() {
        let entry = entry?;
        let name = entry.file_name().to_string_lossy().into_owned();
        match unless_absent(fs::metadata(entry.path()))? {
            Some(found) if found.is_dir() => {
                files.extend(list(&entry.path())?.into_iter().map(|(file, bytes)| (format!("{name}/{file}"), bytes)));
            }
            found => files.extend(found.map(|found| (name, found.len()))),
        }
    }
    Ok(files)
}

/// Writes a file atomically and durably. Only the user can read it.
pub(super) fn write(path: &Path, content: &[u8]) -> io::Result<()> {
    let folder = create_parent(path)?;
    let mut file = tempfile::Builder::new().prefix(TEMPORARY_PREFIX).tempfile_in(folder)?;
    file.write_all(content)?;
    file.as_file().sync_data()?;
    file.persist(path)?;
    sync_directory(folder)
}

/// Creates an empty file, which needs no data block. It stays locked until it is closed or the process ends.
pub(super) fn create_locked(path: &Path) -> io::Result<File> {
    create_parent(path)?;
    let file = File::create_new(path)?;
    // Some file systems have no locks. `is_locked` then returns `None`.
    let _ = file.lock();
    Ok(file)
}

/// Whether a process holds the lock of a file; `None` if that cannot be determined.
pub(super) fn is_locked(path: &Path) -> Option<bool> {
    match File::open(path).ok()?.try_lock_shared() {
        Ok(()) => Some(false),
        Err(fs::TryLockError::WouldBlock) => Some(true),
        Err(fs::TryLockError::Error(_)) => None,
    }
}

fn create_parent(path: &Path) -> io::Result<&Path> {
    let folder = path.parent().unwrap_or(path);
    if !folder.is_dir() {
        DirBuilder::new().recursive(true).mode(0o700).create(folder)?;
        sync_directory(&folder.join(".."))?;
    }
    Ok(folder)
}

/// Makes the entries of a directory durable, if its file system supports that. Some network shares do not.
fn sync_directory(path: &Path) -> io::Result<()> {
    match File::open(path).and_then(|directory| directory.sync_all()) {
        Err(error) if is_unsupported_sync(&error) => Ok(()),
        outcome => outcome,
    }
}

/// Whether an error means that a directory cannot be synced at all, as opposed to a sync that failed.
fn is_unsupported_sync(error: &io::Error) -> bool {
    let unsupported = [Errno::INVAL, Errno::NOTSUP, Errno::OPNOTSUPP, Errno::NOSYS, Errno::BADF, Errno::ACCESS];
    Errno::from_io_error(error).is_some_and(|errno| unsupported.contains(&errno))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    #[cfg(target_os = "linux")]
    fn a_file_system_that_cannot_sync_directories_is_accepted() {
        assert!(File::open("/proc/self").unwrap().sync_all().is_err());
        sync_directory(Path::new("/proc/self")).unwrap();
    }

    #[test]
    fn a_sync_that_fails_is_an_error() {
        for errno in [Errno::IO, Errno::NOSPC, Errno::DQUOT, Errno::NOENT, Errno::STALE] {
            assert!(!is_unsupported_sync(&errno.into()), "{errno}");
        }
    }
}
