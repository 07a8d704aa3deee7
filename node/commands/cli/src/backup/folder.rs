//! The files of a backup, in a local folder or below a URL.
//!
//! ```text
//!   shoal-backup          the format's number
//!   chunks/3f/3fa9…       named by hash, shared by all snapshots
//!   snapshots/TIME-MESH   written last
//!   running/ID            while a command adds or removes chunks
//! ```

use std::collections::BTreeMap;
use std::fmt;
use std::fs::{self, File};
use std::io;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use bytes::Bytes;
use futures::{StreamExt, stream};
use shoal_ports::RemoteStores;
use shoal_types::{ChunkId, HashedChunk, is_remote_url, shown_url};

use super::local_files::{self, is_temporary, unless_absent};
use crate::failure::Failure;
use crate::interrupt::say;
use crate::terminal::printable;

const MARKER: &str = "shoal-backup";
const CHUNKS: &str = "chunks";
pub(super) const SNAPSHOTS: &str = "snapshots";
const FORMAT: &[u8] = b"format 1\n";

/// Longer files go to a store in parts.
const ONE_REQUEST_BYTES_MAX: usize = 64 << 20;

#[derive(Clone)]
pub(crate) enum BackupFolder {
    Local(PathBuf),
    /// The URL has no slash at its end. This process reaches it, with the user's credentials.
    Remote(String, Arc<dyn RemoteStores>),
}

/// The chunks of a backup and the temporary files of unfinished writes, with their lengths.
#[derive(Debug, Default)]
pub(super) struct StoredFiles {
    pub(super) chunks: BTreeMap<ChunkId, u64>,
    pub(super) temporary: BTreeMap<String, u64>,
}

/// The failure of work that writes to a backup. It tells a full disk from other causes.
#[derive(Debug)]
pub(crate) struct WriteError {
    failure: Failure,
    is_disk_full: bool,
}

impl BackupFolder {
    /// The folder that a path or a URL names. It need not exist.
    pub(crate) fn at(place: &str) -> Result<Self, Failure> {
        let path = place.strip_prefix("file://").unwrap_or(place);
        if is_remote_url(path) {
            return Ok(Self::Remote(path.trim_end_matches('/').into(), shoal_remote::for_user()?));
        }
        if path.is_empty() || path.contains("://") {
            let what = format!("'{}' is no place for a backup", shown_url(place));
            return Err(Failure::usage(what, "name a folder, or a URL with s3://, az://, abfss://, gs:// or hdfs://"));
        }
        Ok(Self::Local(path.into()))
    }

    /// Whether it holds a backup.
    pub(crate) async fn exists(&self) -> Result<bool, Failure> {
        match self.read(MARKER).await? {
            Some(format) if format != FORMAT => Err(Failure::request(
                format!("the backup in '{self}' has a format that this version does not know"),
                "use the version of shoal that has made it",
            )),
            format => Ok(format.is_some()),
        }
    }

    pub(crate) async fn require_backup(&self) -> Result<(), Failure> {
        let missing = || {
            Failure::request(
                format!("there is no backup in '{self}'"),
                "name the folder that was given to: shoal backup",
            )
        };
        if self.exists().await? { Ok(()) } else { Err(missing()) }
    }

    /// Makes it a backup unless it is one. A folder with other files is refused.
    pub(crate) async fn create(&self) -> Result<(), WriteError> {
        if self.exists().await? {
            return Ok(());
        }
        let is_empty = match self {
            Self::Local(path) => {
                let mut names = fs::read_dir(path).into_iter().flatten().flatten().map(|entry| entry.file_name());
                names.all(|name| name == "lost+found" || name.to_str().is_some_and(is_temporary))
            }
            Self::Remote(url, stores) => stores.list_folder(&format!("{url}/")).await? == Default::default(),
        };
        if !is_empty {
            let what = format!("'{self}' has other files, and is no backup that can be added to");
            return Err(Failure::request(what, "name a new folder").into());
        }
        self.write(MARKER, FORMAT.into()).await
    }

    pub(super) async fn stored_files(&self) -> Result<StoredFiles, Failure> {
        let mut stored = StoredFiles::default();
        for folder in [CHUNKS, SNAPSHOTS] {
            for (file, bytes) in self.list(folder).await? {
                let name = file.rsplit('/').next().unwrap_or_default();
                if is_temporary(name) {
                    stored.temporary.insert(format!("{folder}/{file}"), bytes);
                } else if folder == CHUNKS {
                    stored.chunks.extend(name.parse::<ChunkId>().ok().map(|id| (id, bytes)));
                }
            }
        }
        Ok(stored)
    }

    /// A chunk; `None` if it is missing or unreadable, or is not what its name says.
    pub(crate) async fn read_chunk(&self, id: ChunkId) -> Result<Option<Bytes>, Failure> {
        let read = self.read(&chunk_file(id)).await;
        let Some(bytes) = self.tolerate_unreadable_file(read).await? else { return Ok(None) };
        let checked = tokio::task::spawn_blocking(move || HashedChunk::named(id, bytes)).await;
        Ok(checked.ok().flatten().map(HashedChunk::into_bytes))
    }

    /// A file of any length; `None` if it is missing or unreadable.
    pub(super) async fn read_long_file(&self, file: &str) -> Result<Option<Bytes>, Failure> {
        let read = match self {
            Self::Local(_) => self.read(file).await,
            // `RemoteStores::get` saves a request, but is limited to 2 GiB.
            Self::Remote(url, stores) => match stores.head(&format!("{url}/{file}")).await {
                Ok(Some(found)) => stores.read(&found, 0..found.bytes).await.map(Some).map_err(Failure::from),
                Ok(None) => Ok(None),
                Err(error) => Err(error.into()),
            },
        };
        self.tolerate_unreadable_file(read).await
    }

    /// Turns the failure to read one file into a warning, unless the whole backup has become unreachable.
    async fn tolerate_unreadable_file(&self, read: Result<Option<Bytes>, Failure>) -> Result<Option<Bytes>, Failure> {
        if matches!(read, Ok(None)) {
            // All files are missing from a disk that has been unmounted.
            self.require_backup().await?;
        }
        let Err(Failure::Message { message, hint, .. }) = &read else { return read };
        if !matches!(self.exists().await, Ok(true)) {
            return read;
        }
        let separator = if hint.is_empty() { "" } else { "; " };
        say(format!("warning: {}", printable(&format!("{message}{separator}{hint}"))));
        Ok(None)
    }

    /// The files below `folder`, named from there, with their lengths.
    pub(crate) async fn list(&self, folder: &str) -> Result<BTreeMap<String, u64>, Failure> {
        match self {
            Self::Local(root) => on_disk("list", root.join(folder), local_files::list).await,
            Self::Remote(url, stores) => {
                let folder = format!("{url}/{folder}/");
                let files = stores.list(&folder, None).await?.into_iter();
                Ok(files.filter_map(|file| Some((file.url.strip_prefix(&folder)?.to_owned(), file.bytes))).collect())
            }
        }
    }

    async fn read(&self, file: &str) -> Result<Option<Bytes>, Failure> {
        match self {
            Self::Local(root) => {
                on_disk("read", root.join(file), |path| unless_absent(fs::read(path).map(Bytes::from))).await
            }
            Self::Remote(url, stores) => Ok(stores.get(&format!("{url}/{file}")).await?.map(|(_, bytes)| bytes)),
        }
    }

    /// Writes a file whole and durably, or not at all.
    pub(crate) async fn write(&self, file: &str, content: Bytes) -> Result<(), WriteError> {
        match self {
            Self::Local(root) => write_on_disk(root.join(file), move |path| local_files::write(path, &content)).await,
            Self::Remote(url, stores) if content.len() <= ONE_REQUEST_BYTES_MAX => {
                Ok(stores.replace(&format!("{url}/{file}"), content).await?)
            }
            Self::Remote(url, stores) => {
                Ok(stores.upload(&format!("{url}/{file}"), stream::iter([Ok(content)]).boxed()).await.map(drop)?)
            }
        }
    }

    /// Writes the file of a flag. On a disk it is empty, and is locked until the returned handle is closed.
    pub(super) async fn create_flag(&self, file: &str) -> Result<Option<File>, WriteError> {
        match self {
            Self::Local(root) => write_on_disk(root.join(file), local_files::create_locked).await.map(Some),
            Self::Remote(..) => self.write(file, "A command of shoal is at work here.\n".into()).await.map(|()| None),
        }
    }

    /// Whether a process holds the lock of a file; `None` if that cannot be determined.
    pub(super) fn is_locked(&self, file: &str) -> Option<bool> {
        match self {
            Self::Local(root) => local_files::is_locked(&root.join(file)),
            Self::Remote(..) => None,
        }
    }

    pub(crate) async fn remove(&self, file: &str) -> Result<(), Failure> {
        match self {
            Self::Local(root) => {
                on_disk("remove", root.join(file), |path| unless_absent(fs::remove_file(path)).map(drop)).await
            }
            Self::Remote(url, stores) => Ok(stores.delete(&format!("{url}/{file}")).await?),
        }
    }
}

impl fmt::Display for BackupFolder {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Local(path) => path.display().fmt(f),
            Self::Remote(url, _) => f.write_str(&shown_url(url)),
        }
    }
}

impl WriteError {
    pub(super) fn is_disk_full(&self) -> bool {
        self.is_disk_full
    }

    /// Returns the failure, with this hint if the disk is full.
    pub(crate) fn into_failure(self, full_disk_hint: impl fmt::Display) -> Failure {
        if self.is_disk_full { self.failure.hinting(full_disk_hint) } else { self.failure }
    }
}

impl<E: Into<Failure>> From<E> for WriteError {
    fn from(error: E) -> Self {
        Self { failure: error.into(), is_disk_full: false }
    }
}

pub(crate) fn chunk_file(id: ChunkId) -> String {
    format!("{CHUNKS}/{:02x}/{id}", id.as_bytes()[0])
}

async fn on_disk<T: Send + 'static>(
    doing: &'static str,
    path: PathBuf,
    work: impl FnOnce(&Path) -> io::Result<T> + Send + 'static,
) -> Result<T, Failure> {
    run_blocking(path.clone(), work).await.map_err(|error| Failure::file(doing, &path, &error))
}

async fn write_on_disk<T: Send + 'static>(
    path: PathBuf,
    work: impl FnOnce(&Path) -> io::Result<T> + Send + 'static,
) -> Result<T, WriteError> {
    run_blocking(path.clone(), work).await.map_err(|error| WriteError {
        failure: Failure::file("write", &path, &error),
        is_disk_full: matches!(error.kind(), io::ErrorKind::StorageFull | io::ErrorKind::QuotaExceeded),
    })
}

async fn run_blocking<T: Send + 'static>(
    path: PathBuf,
    work: impl FnOnce(&Path) -> io::Result<T> + Send + 'static,
) -> io::Result<T> {
    tokio::task::spawn_blocking(move || work(&path)).await.map_err(io::Error::from).flatten()
}

#[cfg(test)]
mod tests;
