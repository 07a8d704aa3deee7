//! Local files as the store of tables.

use std::fs::{self, File, Metadata};
use std::io::{self, ErrorKind, Read};
use std::path::{Path, PathBuf};
use std::time::UNIX_EPOCH;

use bytes::Bytes;
use futures::FutureExt;
use shoal_ports::{BoxFuture, StoredFile, TRASH_FOLDER, TableFile, TableSource, TableStore};
use shoal_types::{Error, JobId, Manifest, Result};

use super::files::partial;

/// Keeps tables in folders, relative to the working directory.
pub(super) struct LocalTableStore;

impl TableStore for LocalTableStore {
    fn list(&self, folder: &str, after: Option<&str>) -> BoxFuture<'static, Result<Vec<StoredFile>>> {
        let after = after.unwrap_or_default().to_owned();
        blocking("list", folder.trim_end_matches('/'), move |folder| {
            let (mut files, mut waiting) = (Vec::new(), vec![folder.to_owned()]);
            while let Some(folder) = waiting.pop() {
                for (part, is_folder) in entries(&folder)? {
                    let name = format!("{folder}/{part}");
                    if is_folder {
                        // All names in the folder sort before this one.
                        let end = format!("{name}0");
                        waiting.extend((end > after).then_some(name));
                    } else if name > after {
                        files.extend(find(&name)?);
                    }
                }
            }
            files.sort_by(|one, other| one.file.name.cmp(&other.file.name));
            Ok(files)
        })
    }

    fn folders(&self, folder: &str) -> BoxFuture<'static, Result<Vec<String>>> {
        blocking("list", if folder.is_empty() { "." } else { folder }, |folder| {
            let parts = entries(folder)?.into_iter().map(|(part, _)| part);
            let mut folders: Vec<String> = parts.filter(|part| Path::new(folder).join(part).is_dir()).collect();
            folders.sort();
            Ok(folders)
        })
    }

    fn find(&self, name: &str) -> BoxFuture<'static, Result<Option<StoredFile>>> {
        blocking("read", name, find)
    }

    fn read(&self, file: &StoredFile) -> BoxFuture<'static, Result<Bytes>> {
        blocking("read", &file.file.name, |name| fs::read(name).map(Bytes::from))
    }

    fn create(&self, name: &str, content: Bytes) -> BoxFuture<'static, Result<bool>> {
        blocking("write", name, move |name| {
            let written = write_beside(Path::new(name), &content[..])?;
            // Unlike a rename, a link fails if the name is taken.
            let linked = fs::hard_link(&written, name);
            let _ = fs::remove_file(&written);
            match linked {
                Ok(()) => sync_folder_of(Path::new(name)).map(|()| true),
                Err(error) if error.kind() == ErrorKind::AlreadyExists => Ok(false),
                Err(error) => Err(error),
            }
        })
    }

    fn replace(&self, name: &str, content: Bytes) -> BoxFuture<'static, Result<()>> {
        blocking("write", name, move |name| {
            fs::rename(write_beside(Path::new(name), &content[..])?, name)?;
            sync_folder_of(Path::new(name))
        })
    }

    fn copy(&self, file: &StoredFile, name: &str) -> BoxFuture<'static, Result<()>> {
        let (source, etag) = (file.file.name.clone(), file.etag.clone());
        blocking("write", name, move |name| {
            // A symbolic link may lead nowhere from another folder.
            let (source, path) = (fs::canonicalize(source)?, Path::new(name));
            create_folder_of(path)?;
            if fs::hard_link(&source, path).is_err() && find(name)?.is_none_or(|there| there.etag != etag) {
                fs::rename(write_beside(path, File::open(source)?)?, path)?;
            }
            sync_folder_of(path)
        })
    }

    fn remove(&self, file: &StoredFile) -> BoxFuture<'static, Result<()>> {
        let etag = file.etag.clone();
        blocking("remove", &file.file.name, move |name| {
            if find(name)?.is_some_and(|there| there.etag == etag) {
                unless_absent(fs::remove_file(name))?;
                remove_empty_folders(Path::new(name));
            }
            Ok(())
        })
    }

    fn publish(&self, job: JobId, folder: &str, name: &str, _: Manifest) -> BoxFuture<'static, Result<()>> {
        let stored = match partial(job, folder) {
            Ok(partial) => partial.join(name),
            Err(error) => return futures::future::ready(Err(error)).boxed(),
        };
        blocking("write", &format!("{folder}/{name}"), move |name| {
            File::open(&stored)?.sync_all()?;
            create_folder_of(Path::new(name))?;
            match fs::rename(&stored, name) {
                // The table's folder is a mount point, or a link to another file system.
                Err(error) if error.kind() == ErrorKind::CrossesDevices => {
                    fs::rename(write_beside(Path::new(name), File::open(&stored)?)?, name)?;
                    fs::remove_file(&stored)?;
                }
                moved => moved?,
            }
            sync_folder_of(Path::new(name))
        })
    }
}

fn blocking<T: Send + 'static>(
    verb: &'static str,
    name: &str,
    work: impl FnOnce(&str) -> io::Result<T> + Send + 'static,
) -> BoxFuture<'static, Result<T>> {
    let name = name.to_owned();
    let work = move || {
        work(&name).map_err(|error| {
            Error::invalid(format!("cannot {verb} '{name}': {error}"), "check the path, its permissions and the disk")
        })
    };
    async move { tokio::task::spawn_blocking(work).await.map_err(|_| Error::Cancelled)? }.boxed()
}

/// Turns the errors that say "there is no such file" into `None`.
fn unless_absent<T>(result: io::Result<T>) -> io::Result<Option<T>> {
    use ErrorKind::{InvalidFilename, InvalidInput, NotADirectory, NotFound};
    match result {
        Ok(value) => Ok(Some(value)),
        Err(error) if matches!(error.kind(), NotFound | NotADirectory | InvalidFilename | InvalidInput) => Ok(None),
        Err(error) => Err(error),
    }
}

/// The names in a folder, and whether each is a folder itself. Links to folders are not followed.
fn entries(folder: &str) -> io::Result<Vec<(String, bool)>> {
    let mut found = Vec::new();
    for entry in unless_absent(fs::read_dir(folder))?.into_iter().flatten() {
        let entry = entry?;
        if let Ok(part) = entry.file_name().into_string() {
            found.push((part, entry.file_type()?.is_dir()));
        }
    }
    Ok(found)
}

fn find(name: &str) -> io::Result<Option<StoredFile>> {
    let Some(meta) = unless_absent(fs::metadata(name))?.filter(Metadata::is_file) else { return Ok(None) };
    let (bytes, modified) = (meta.len(), meta.modified()?.duration_since(UNIX_EPOCH).unwrap_or_default());
    let file = TableFile { name: name.to_owned(), source: TableSource::Local { path: name.to_owned(), bytes } };
    let etag = format!("{bytes}-{}", modified.as_nanos());
    Ok(Some(StoredFile { file, bytes, modified_ms: modified.as_millis() as u64, etag }))
}

/// Writes and syncs a hidden file in the folder of `path`, and returns its name.
fn write_beside(path: &Path, mut content: impl Read) -> io::Result<PathBuf> {
    create_folder_of(path)?;
    let hidden = path.with_file_name(format!(".{:016x}.tmp", rand::random::<u64>()));
    let mut file = File::create_new(&hidden)?;
    let written = io::copy(&mut content, &mut file).and_then(|_| file.sync_all());
    if written.is_err() {
        let _ = fs::remove_file(&hidden);
    }
    written.map(|()| hidden)
}

fn folder_of(path: &Path) -> &Path {
    path.parent().filter(|folder| !folder.as_os_str().is_empty()).unwrap_or(Path::new("."))
}

/// Creates the folders above `path` durably.
fn create_folder_of(path: &Path) -> io::Result<()> {
    let folder = folder_of(path);
    if folder.is_dir() {
        return Ok(());
    }
    create_folder_of(folder)?;
    fs::create_dir_all(folder)?;
    sync_folder_of(folder)
}

fn sync_folder_of(path: &Path) -> io::Result<()> {
    File::open(folder_of(path))?.sync_all()
}

/// The folder in which the engine keeps transactions and temporary tables.
const PENDING_FOLDER: &str = "_shoal-pending";

/// Removes the folders that a removed file leaves empty, up to the folder of its table, or the trash.
fn remove_empty_folders(file: &Path) {
    let is_within_table = |path: &Path| {
        path.file_name().and_then(|part| part.to_str()).is_some_and(|part| part.starts_with('_') || part.contains('='))
    };
    let is_in_trash = |path: &Path| folder_of(path).iter().any(|part| part == TRASH_FOLDER);
    // The hidden folder of sessions goes with its last file.
    let is_pending = |path: &Path| folder_of(path).iter().any(|part| part == PENDING_FOLDER);
    let mut folder = folder_of(file);
    // Only an empty folder can be removed.
    while fs::remove_dir(folder).is_ok()
        && (is_in_trash(folder)
            || is_pending(folder)
            || is_within_table(folder) && !folder.ends_with(TRASH_FOLDER) && !folder.ends_with(PENDING_FOLDER))
    {
        folder = folder_of(folder);
    }
}
