//! What the guard asks of a store.

use std::path::{Component, Path, PathBuf};
use std::sync::Arc;

use futures::{FutureExt, TryFutureExt, future};
use shoal_ports::{BoxFuture, StoredFile, TableStore};
use shoal_types::{Error, ErrorClass, LiveKind, Manifest};

/// The files in one page of a listing.
const PAGE_FILES: u32 = 1_000;

/// Files by name: the mesh's objects, local files, or those of another store. Hidden files count like any other.
pub trait Folders: Sync {
    type Error: From<Error> + Send;

    /// The files below a folder at any depth; none if it does not exist.
    fn list<'a>(&'a self, folder: &'a str) -> BoxFuture<'a, Result<Vec<ListedFile>, Self::Error>>;

    /// The next of those files behind `after`, and whether more may follow. By default the first page has all.
    fn list_page<'a>(
        &'a self,
        folder: &'a str,
        _after: Option<&'a str>,
    ) -> BoxFuture<'a, Result<ListedPage, Self::Error>> {
        self.list(folder).map_ok(|files| (files, false)).boxed()
    }

    fn find<'a>(&'a self, name: &'a str) -> BoxFuture<'a, Result<Option<ListedFile>, Self::Error>>;

    /// Returns `false` if a folder is known to be empty. Nothing below it is then looked at.
    fn may_have_files<'a>(&'a self, _folder: &'a str) -> BoxFuture<'a, Result<bool, Self::Error>> {
        future::ok(true).boxed()
    }

    /// A page of a [survey](TableStore::survey), for a folder whose listing has failed. `None` if none can be made.
    fn survey<'a>(&'a self, _folder: &'a str, _after: Option<&'a str>) -> BoxFuture<'a, Option<Vec<String>>> {
        future::ready(None).boxed()
    }

    /// Whether an error says that the caller cannot look there. Rights to a folder give none to those above it.
    fn is_out_of_reach(error: &Self::Error) -> bool;
}

/// Some files of a folder, and whether more may follow.
type ListedPage = (Vec<ListedFile>, bool);

#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ListedFile {
    pub name: String,
    /// Present if the name is that of a source, a materialized view or a sink.
    pub live_kind: Option<LiveKind>,
}

impl From<StoredFile> for ListedFile {
    fn from(stored: StoredFile) -> Self {
        Self { live_kind: stored.file.manifest().and_then(Manifest::live_kind), name: stored.file.name }
    }
}

impl<S: TableStore + ?Sized> Folders for Arc<S> {
    type Error = Error;

    fn list<'a>(&'a self, folder: &'a str) -> BoxFuture<'a, Result<Vec<ListedFile>, Error>> {
        TableStore::list(&**self, folder, None).map_ok(|files| files.into_iter().map(Into::into).collect()).boxed()
    }

    fn list_page<'a>(&'a self, folder: &'a str, after: Option<&'a str>) -> BoxFuture<'a, Result<ListedPage, Error>> {
        Box::pin(async move {
            let (files, has_more) = match TableStore::list_page(&**self, folder, after, PAGE_FILES).await? {
                Some(page) => page,
                None => (TableStore::list(&**self, folder, after).await?, false),
            };
            Ok((files.into_iter().map(Into::into).collect(), has_more))
        })
    }

    fn find<'a>(&'a self, name: &'a str) -> BoxFuture<'a, Result<Option<ListedFile>, Error>> {
        TableStore::find(&**self, name).map_ok(|file| file.map(Into::into)).boxed()
    }

    fn survey<'a>(&'a self, folder: &'a str, after: Option<&'a str>) -> BoxFuture<'a, Option<Vec<String>>> {
        TableStore::survey(&**self, folder, after).map(|names| names.ok().flatten()).boxed()
    }

    fn is_out_of_reach(error: &Error) -> bool {
        error.class() == ErrorClass::User
    }
}

/// Returns the absolute name of a local path, without links or `..`. The path need not exist.
pub fn real_path(path: &Path) -> String {
    let mut real = PathBuf::new();
    for part in std::path::absolute(path).unwrap_or_else(|_| path.to_owned()).components() {
        if part == Component::ParentDir {
            real.pop();
        } else {
            real.push(part);
        }
        if real.is_symlink() {
            real = real.canonicalize().unwrap_or(real);
        }
    }
    real.to_string_lossy().into_owned()
}
