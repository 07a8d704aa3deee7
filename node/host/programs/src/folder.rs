//! The working directory of a process, and its removal.

use std::collections::BTreeMap;
use std::fs::{self, Permissions};
use std::io::{self, ErrorKind};
use std::os::unix::fs::PermissionsExt;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

use shoal_types::{Error, Result};

use crate::census::Census;
use crate::copies::{PrivateCopy, SentFile};
use crate::family::Family;
use crate::mark::Marks;
use crate::resources::Share;
use crate::shared_limit::SharedLimit;

/// Makes the folders of one peer's processes.
#[derive(Debug)]
pub(crate) struct Folders {
    dir: PathBuf,
    made: AtomicU64,
    marks: Marks,
    census: Arc<Census>,
    shared_limit: Option<Arc<SharedLimit>>,
}

/// The working directory of one process. Dropping it kills all that the process has
/// started, and removes the directory.
#[derive(Debug)]
pub(crate) struct Folder {
    family: Family,
    copies: Vec<PrivateCopy>,
    /// Given back once all of its processes are killed.
    pub(crate) share: Option<Arc<Share>>,
}

impl Folders {
    /// Folders below `dir`, which is named as the kernel names it: without links.
    pub(crate) fn new(dir: PathBuf, marks: Marks, limit_bytes: Option<u64>) -> Self {
        let shared_limit = limit_bytes.map(|bytes| Arc::new(SharedLimit::new(bytes, marks)));
        Self { dir, made: AtomicU64::new(0), marks, census: Arc::default(), shared_limit }
    }

    pub(crate) fn dir(&self) -> &Path {
        &self.dir
    }

    pub(crate) fn make(&self) -> Result<Folder> {
        loop {
            let number = self.made.fetch_add(1, Ordering::Relaxed);
            let (folder, mark) = (self.dir.join(number.to_string()), self.marks.nth(number));
            match fs::create_dir(&folder) {
                Ok(()) => {
                    let (census, shared_limit) = (Arc::clone(&self.census), self.shared_limit.clone());
                    let family = Family { census, shared_limit, mark, folder, leader: None };
                    return Ok(Folder { family, copies: Vec::new(), share: None });
                }
                // A program of an earlier start has left something that cannot be removed.
                Err(error) if error.kind() == ErrorKind::AlreadyExists => {}
                Err(error) => {
                    let message = format!("cannot make the folder '{}' for a program: {error}", folder.display());
                    return Err(Error::invalid(message, ""));
                }
            }
        }
    }
}

impl Folder {
    pub(crate) fn path(&self) -> &Path {
        &self.family.folder
    }

    /// The processes that belong to this folder.
    pub(crate) fn family(&self) -> &Family {
        &self.family
    }

    /// Takes note of a file that went along.
    pub(crate) fn add(&mut self, copy: PrivateCopy) {
        self.copies.retain(|former| former.path() != copy.path());
        self.copies.push(copy);
    }

    /// The files that went along, as they came.
    pub(crate) fn sent_files(&self) -> BTreeMap<PathBuf, SentFile> {
        self.copies.iter().map(|copy| (copy.path().to_owned(), copy.as_sent())).collect()
    }

    /// Whether the files that went along are as they came. Blocks.
    pub(crate) fn is_unchanged(&self) -> bool {
        self.copies.iter().all(PrivateCopy::is_unchanged)
    }
}

impl Drop for Folder {
    fn drop(&mut self) {
        let (family, copies) = (self.family.clone(), std::mem::take(&mut self.copies));
        let share = self.share.take();
        let clean = move || {
            // A process that is left could still write to a file that it has open.
            if family.kill() {
                copies.into_iter().for_each(PrivateCopy::give_back);
            }
            drop(share);
            remove_tree(&family.folder);
        };
        // It may take long, and this may be a thread that others wait for.
        match tokio::runtime::Handle::try_current() {
            Ok(runtime) => drop(runtime.spawn_blocking(clean)),
            Err(_) => clean(),
        }
    }
}

/// Removes a directory, even if folders in it are read-only, as `tar` and Go's module cache
/// leave them. What still cannot be removed is logged and stays.
pub(crate) fn remove_tree(dir: &Path) {
    let remove = || match fs::remove_dir_all(dir) {
        Err(error) if error.kind() == ErrorKind::NotFound => Ok(()),
        removed => removed,
    };
    let removed: io::Result<()> = remove().or_else(|_| {
        unlock_folders(dir);
        remove()
    });
    if let Err(error) = removed {
        tracing::warn!(%error, path = %dir.display(), "could not remove what a program has left; remove it by hand");
    }
}

/// Gives the owner all rights to `dir` and the folders below it. Links are not followed.
fn unlock_folders(dir: &Path) {
    let mut paths = vec![dir.to_owned()];
    while let Some(path) = paths.pop() {
        if fs::symlink_metadata(&path).is_ok_and(|found| found.is_dir()) {
            // If this fails, the removal says why.
            let _ = fs::set_permissions(&path, Permissions::from_mode(0o700));
            paths.extend(fs::read_dir(&path).into_iter().flatten().flatten().map(|entry| entry.path()));
        }
    }
}
