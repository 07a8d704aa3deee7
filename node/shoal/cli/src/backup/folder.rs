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
use std::fs::{self, DirBuilder, File};
use std::io::{self, Write};
use std::os::unix::fs::DirBuilderExt;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use bytes::Bytes;
use futures::{StreamExt, stream};
use shoal_ports::RemoteStores;
use shoal_types::{ChunkId, HashedChunk, is_remote_url, shown_url};

use crate::failure::Failure;

const MARKER: &str = "shoal-backup";
const FORMAT: &[u8] = b"format 1\n";

/// Longer files go to a store in parts.
const ONE_REQUEST_BYTES_MAX: usize = 64 << 20;

#[derive(Clone)]
pub(crate) enum BackupFolder {
    Local(PathBuf),
    /// The URL has no slash at its end. This process reaches it, with the user's credentials.
    Remote(String, Arc<dyn RemoteStores>),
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
    pub(crate) async fn create(&self) -> Result<(), Failure> {
        if self.exists().await? {
            return Ok(());
        }
        let is_empty = match self {
            Self::Local(path) => {
                fs::read_dir(path).into_iter().flatten().flatten().all(|it| it.file_name() == "lost+found")
            }
            Self::Remote(url, stores) => stores.list_folder(&format!("{url}/")).await? == Default::default(),
        };
        if !is_empty {
            let what = format!("'{self}' has other files, and is no backup that can be added to");
            return Err(Failure::request(what, "name a new folder"));
        }
        self.write(MARKER, FORMAT.into()).await
    }

    /// The chunks that it has, with their lengths.
    pub(crate) async fn chunks(&self) -> Result<BTreeMap<ChunkId, u64>, Failure> {
        let chunk = |(file, bytes): (String, u64)| Some((file.rsplit('/').next()?.parse().ok()?, bytes));
        Ok(self.list("chunks").await?.into_iter().filter_map(chunk).collect())
    }

    /// A chunk; `None` if it is missing, or is not what its name says.
    pub(crate) async fn read_chunk(&self, id: ChunkId) -> Result<Option<Bytes>, Failure> {
        let Some(bytes) = self.read(&chunk_file(id)).await? else { return Ok(None) };
        let checked = tokio::task::spawn_blocking(move || HashedChunk::named(id, bytes)).await;
        Ok(checked.ok().flatten().map(HashedChunk::into_bytes))
    }

    /// The files below `folder`, named from there, with their lengths.
    pub(crate) async fn list(&self, folder: &str) -> Result<BTreeMap<String, u64>, Failure> {
        match self {
            Self::Local(root) => on_disk("list", root.join(folder), list_local).await,
            Self::Remote(url, stores) => {
                let folder = format!("{url}/{folder}/");
                let files = stores.list(&folder, None).await?.into_iter();
                Ok(files.filter_map(|file| Some((file.url.strip_prefix(&folder)?.to_owned(), file.bytes))).collect())
            }
        }
    }

    pub(crate) async fn read(&self, file: &str) -> Result<Option<Bytes>, Failure> {
        match self {
            Self::Local(root) => {
                on_disk("read", root.join(file), |path| unless_absent(fs::read(path).map(Bytes::from))).await
            }
            Self::Remote(url, stores) => Ok(stores.get(&format!("{url}/{file}")).await?.map(|(_, bytes)| bytes)),
        }
    }

    /// Writes a file whole and durably, or not at all.
    pub(crate) async fn write(&self, file: &str, content: Bytes) -> Result<(), Failure> {
        match self {
            Self::Local(root) => on_disk("write", root.join(file), move |path| write_local(path, &content)).await,
            Self::Remote(url, stores) if content.len() <= ONE_REQUEST_BYTES_MAX => {
                Ok(stores.replace(&format!("{url}/{file}"), content).await?)
            }
            Self::Remote(url, stores) => {
                Ok(stores.upload(&format!("{url}/{file}"), stream::iter([Ok(content)]).boxed()).await.map(drop)?)
            }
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

pub(crate) fn chunk_file(id: ChunkId) -> String {
    format!("chunks/{:02x}/{id}", id.as_bytes()[0])
}

async fn on_disk<T: Send + 'static>(
    doing: &'static str,
    path: PathBuf,
    work: impl FnOnce(&Path) -> io::Result<T> + Send + 'static,
) -> Result<T, Failure> {
    let worked_on = path.clone();
    let done = tokio::task::spawn_blocking(move || work(&worked_on)).await;
    done.map_err(io::Error::from).flatten().map_err(|error| Failure::file(doing, &path, &error))
}

fn unless_absent<T>(outcome: io::Result<T>) -> io::Result<Option<T>> {
    match outcome {
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(None),
        outcome => outcome.map(Some),
    }
}

fn list_local(folder: &Path) -> io::Result<BTreeMap<String, u64>> {
    let mut files = BTreeMap::new();
    for entry in unless_absent(fs::read_dir(folder))?.into_iter().flatten() {
        let entry = entry?;
        let name = entry.file_name().to_string_lossy().into_owned();
        match unless_absent(fs::metadata(entry.path()))? {
            Some(found) if found.is_dir() => {
                files.extend(
                    list_local(&entry.path())?.into_iter().map(|(file, bytes)| (format!("{name}/{file}"), bytes)),
                );
            }
            found => files.extend(found.map(|found| (name, found.len()))),
        }
    }
    Ok(files)
}

/// Only the user can read the file.
fn write_local(path: &Path, content: &[u8]) -> io::Result<()> {
    let folder = path.parent().unwrap_or(path);
    if !folder.is_dir() {
        DirBuilder::new().recursive(true).mode(0o700).create(folder)?;
        File::open(folder.join(".."))?.sync_all()?;
    }
    let mut file = tempfile::Builder::new().prefix(".shoal-").tempfile_in(folder)?;
    file.write_all(content)?;
    file.as_file().sync_data()?;
    file.persist(path)?;
    File::open(folder)?.sync_all()
}
