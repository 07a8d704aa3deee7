//! Files outside the mesh: cloud object stores, HDFS and the web.

use std::ops::Range;
use std::sync::Arc;

use bytes::Bytes;
use futures::future::BoxFuture;
use shoal_types::{Credential, RemoteFile, RemoteStats, Result};

use crate::ByteStream;

/// Reads and writes files by URL, where the peer's owner allows it.
///
/// URLs are literal and never patterns. Every method retries within a bound, so its errors are
/// final. None holds a secret. The futures may be polled on any runtime.
pub trait RemoteStores: Send + Sync {
    /// Whether the peer's owner allows this URL. It makes no request; every other method checks too.
    fn check(&self, url: &str) -> Result<()>;

    /// The current version of a file; `None` if there is none. A folder is no file.
    fn head(&self, url: &str) -> BoxFuture<'static, Result<Option<RemoteFile>>>;

    /// The files below `folder` at any depth, sorted by URL; none if it does not exist.
    /// With `after`, only those whose URL is greater. The web cannot be listed.
    fn list(&self, folder: &str, after: Option<&str>) -> BoxFuture<'static, Result<Vec<RemoteFile>>>;

    /// What is directly in `folder`.
    fn list_folder(&self, folder: &str) -> BoxFuture<'static, Result<RemoteFolder>>;

    /// Exactly these bytes of this version of a file. The range is clamped to the file's length.
    ///
    /// # Errors
    /// [`RemoteFile::changed`] if the file has been replaced or removed.
    fn read(&self, file: &RemoteFile, range: Range<u64>) -> BoxFuture<'static, Result<Bytes>>;

    /// All bytes of this version of a file, in bounded memory. It fails as [`RemoteStores::read`] does.
    fn stream(&self, file: &RemoteFile) -> ByteStream;

    /// The status and body of a web service's answer to a GET. Only 429 and 5xx are errors.
    fn call(&self, url: &str) -> BoxFuture<'static, Result<(u16, Bytes)>>;

    /// All bytes of the current version of a file, in one request; `None` if there is none.
    fn get(&self, url: &str) -> BoxFuture<'static, Result<Option<(RemoteFile, Bytes)>>>;

    /// Writes a file whole, unless the URL is taken. Returns whether it did.
    ///
    /// After an error the file may exist. After `false` it may be the caller's own, from an
    /// earlier attempt.
    fn create(&self, url: &str, content: Bytes) -> BoxFuture<'static, Result<bool>>;

    /// Fails if the server would let [`RemoteStores::create`] replace a file. The first call for a bucket tries
    /// that with a hidden file beside `url`.
    fn check_create(&self, _url: &str) -> BoxFuture<'static, Result<()>> {
        Box::pin(futures::future::ok(()))
    }

    /// Writes a file whole, whatever had the URL.
    fn replace(&self, url: &str, content: Bytes) -> BoxFuture<'static, Result<()>>;

    /// Writes a file of any length in bounded memory, whatever had the URL. Nothing is left if
    /// `content` fails or the future is dropped.
    fn upload(&self, url: &str, content: ByteStream) -> BoxFuture<'static, Result<RemoteFile>>;

    /// Copies a file to another URL of its store, whatever had that. It fails as [`RemoteStores::read`] does.
    fn copy(&self, file: &RemoteFile, to: &str) -> BoxFuture<'static, Result<()>> {
        let uploaded = self.upload(to, self.stream(file));
        Box::pin(async move { uploaded.await.map(drop) })
    }

    /// Removes a file. One that does not exist is no error.
    fn delete(&self, url: &str) -> BoxFuture<'static, Result<()>>;

    /// The traffic since the peer started.
    fn stats(&self) -> RemoteStats;

    /// Whether a credential is complete and well formed. It makes no request.
    fn check_credential(&self, _: &Credential) -> Result<()> {
        Ok(())
    }

    /// Takes named credentials from `source` from now on. `None` releases the source.
    fn use_credentials(&self, _source: Option<Arc<dyn CredentialSource>>) {}
}

/// The direct content of a remote folder.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct RemoteFolder {
    /// The last parts of the names of its folders, sorted.
    pub folders: Vec<String>,
    /// Its files, sorted by URL.
    pub files: Vec<RemoteFile>,
}

/// Where named credentials are kept.
pub trait CredentialSource: Send + Sync {
    /// All of them. It sees every change that has returned.
    fn credentials(&self) -> BoxFuture<'static, Result<Vec<Credential>>>;
}
