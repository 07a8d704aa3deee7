use bytes::Bytes;
use futures::future::BoxFuture;
use shoal_types::{Error, JobId, Manifest, Result};

use crate::TableFile;

/// The hidden subfolder in which the files of a write to a URL wait until they are published.
pub const STAGING_FOLDER: &str = "_shoal-staging";

/// The hidden folder in which the files of dropped tables are kept until they expire.
pub const TRASH_FOLDER: &str = "_shoal-trash";

/// Where tables and their logs are kept: the mesh's objects or local files, and other stores by URL.
///
/// Names are literal and never globs. Hidden files count like any other.
pub trait TableStore: Send + Sync {
    /// The files below `folder` at any depth, sorted by name; none if it does not exist.
    /// With `after`, only those whose whole name is greater.
    fn list(&self, folder: &str, after: Option<&str>) -> BoxFuture<'static, Result<Vec<StoredFile>>>;

    /// The first `limit` files of [`TableStore::list`], and whether more may follow; then there is at least one.
    /// By default a store has no pages, and gives `None` without a request.
    fn list_page(
        &self,
        _folder: &str,
        _after: Option<&str>,
        _limit: u32,
    ) -> BoxFuture<'static, Result<Option<FilePage>>> {
        Box::pin(futures::future::ok(None))
    }

    /// A page of the names below `folder` that the reachable part of the store knows, sorted and greater than `after`.
    /// An empty page is the last. By default a store makes no surveys, and gives `None` without a request.
    ///
    /// It serves a caller whose listing has failed with [`Error::NoQuorum`]. It has every file that
    /// [`TableStore::find`] can find, unless that is being removed. It may lack other files, and may name files that
    /// are gone. So it only tells which names are worth reading.
    fn survey(&self, _folder: &str, _after: Option<&str>) -> BoxFuture<'static, Result<Option<Vec<String>>>> {
        Box::pin(futures::future::ok(None))
    }

    /// The last parts of the names of the folders directly in `folder`, sorted. The empty
    /// name stands for the top: the mesh's buckets, or the working directory.
    fn folders(&self, folder: &str) -> BoxFuture<'static, Result<Vec<String>>>;

    /// The file of this name. It sees every write that has returned.
    fn find(&self, name: &str) -> BoxFuture<'static, Result<Option<StoredFile>>>;

    /// All bytes of a file.
    fn read(&self, file: &StoredFile) -> BoxFuture<'static, Result<Bytes>>;

    /// Writes a file durably and whole, unless the name is taken. Returns whether it did.
    /// Of several callers at most one gets `true`.
    ///
    /// After an error the file may exist. After `false` it may be the caller's own,
    /// from an earlier attempt.
    fn create(&self, name: &str, content: Bytes) -> BoxFuture<'static, Result<bool>>;

    /// Fails if [`TableStore::create`] of this name would replace a file, as in a store that ignores conditions.
    fn check_create(&self, _name: &str) -> BoxFuture<'static, Result<()>> {
        Box::pin(futures::future::ok(()))
    }

    /// Writes a file durably and whole, whatever had the name.
    fn replace(&self, name: &str, content: Bytes) -> BoxFuture<'static, Result<()>>;

    /// Gives a file's content a second name, durably and whole, and without moving bytes where the store can.
    ///
    /// The name must be free, or have this content already. By default the store refuses.
    fn copy(&self, file: &StoredFile, _name: &str) -> BoxFuture<'static, Result<()>> {
        let what = format!("the store of '{}' cannot copy files", file.file.name);
        Box::pin(futures::future::err(Error::invalid(what, "")))
    }

    /// Removes a file, unless it is gone or has been replaced since it was found.
    fn remove(&self, file: &StoredFile) -> BoxFuture<'static, Result<()>>;

    /// Deletes for good what the store still keeps of removed and replaced files below `folder`: former versions, and
    /// cached results. `is_wanted` selects files by their paths within the folder. By default a store keeps nothing.
    fn purge(&self, _folder: &str, _is_wanted: fn(&str) -> bool) -> BoxFuture<'static, Result<()>> {
        Box::pin(futures::future::ok(()))
    }

    /// Gives its name, durably, to a file that [`TaskIo::store`](crate::TaskIo::store) took.
    fn publish(&self, job: JobId, folder: &str, name: &str, content: Manifest) -> BoxFuture<'static, Result<()>>;
}

/// Some files of a listing, and whether more may follow.
pub type FilePage = (Vec<StoredFile>, bool);

/// One version of a file in a [`TableStore`].
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct StoredFile {
    /// Its whole name, and where a scan reads it.
    pub file: TableFile,
    pub bytes: u64,
    /// When it was written, in ms since the epoch.
    pub modified_ms: u64,
    /// Differs between two files of one name that have other content.
    pub etag: String,
}
