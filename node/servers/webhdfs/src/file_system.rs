//! Files and folders over the mesh's flat names.

use futures::{StreamExt, TryStreamExt, stream};
use shoal_runtime::Peer;
use shoal_types::{BucketName, ListQuery, ObjectName, Result, StoredObject};

use crate::exception::{Exception, ExceptionClass};
use crate::path::Path;

/// Names that one request reads or changes at the same time.
pub(crate) const NAMES_AT_ONCE: usize = 32;

/// The mesh as one key sees it. Each operation is in the file of its topic.
#[derive(Clone)]
pub(crate) struct FileSystem {
    /// Acts for the key.
    pub(crate) peer: Peer,
}

/// What is at a path. If a name is both an object and a prefix, as S3 allows, it is the file.
pub(crate) enum PathEntry {
    File(Box<StoredObject>),
    Folder,
}

impl PathEntry {
    pub(crate) const fn is_file(&self) -> bool {
        matches!(self, Self::File(_))
    }
}

impl FileSystem {
    /// Refuses a key before anything is looked up, so that no answer tells what is there.
    pub(crate) fn check_access(&self, path: &Path, is_change: bool) -> Result<()> {
        let place = path.place();
        match is_change {
            // Only a refusal goes into the audit log here: the change itself follows.
            true if self.peer.caller().check_write(place).is_err() => self.peer.check_write("change", place),
            false if path.depth() > 0 => self.peer.check_read(place),
            true | false => Ok(()),
        }
    }

    pub(crate) async fn find(&self, path: &Path) -> Result<Option<PathEntry>> {
        if let Some(file) = self.find_file(path).await? {
            return Ok(Some(PathEntry::File(Box::new(file))));
        }
        Ok(self.is_folder(path).await?.then_some(PathEntry::Folder))
    }

    pub(crate) async fn require(&self, path: &Path) -> Result<PathEntry, Exception> {
        self.find(path).await?.ok_or_else(|| Exception::missing(path))
    }

    pub(crate) async fn require_file(&self, path: &Path) -> Result<StoredObject, Exception> {
        match self.require(path).await? {
            PathEntry::File(file) => Ok(*file),
            PathEntry::Folder => Err(ExceptionClass::FileNotFound.saying(format!("{path} is a folder, not a file"))),
        }
    }

    pub(crate) async fn find_file(&self, path: &Path) -> Result<Option<StoredObject>> {
        if path.depth() < 2 { Ok(None) } else { self.peer.find_object(&path.object()?).await }
    }

    /// Whether it is the root, a bucket, or the prefix of a name.
    pub(crate) async fn is_folder(&self, path: &Path) -> Result<bool> {
        let Some((bucket, prefix)) = path.in_bucket() else { return Ok(true) };
        if prefix.is_empty() {
            return Ok(self.peer.find_bucket(&bucket).await?.is_some());
        }
        let first = self.peer.list_objects(&bucket, &ListQuery { prefix, limit: 1, ..ListQuery::default() }).await?;
        Ok(!first.entries.is_empty())
    }

    /// Refuses a path that leads through a file.
    pub(crate) async fn check_ancestors(&self, path: &Path) -> Result<(), Exception> {
        let check = |ancestor: Path| async move {
            match self.find_file(&ancestor).await? {
                Some(_) => {
                    Err(ExceptionClass::ParentNotDirectory.saying(format!("{ancestor} is a file, not a directory")))
                }
                None => Ok(()),
            }
        };
        stream::iter(path.ancestors()).map(check).buffered(NAMES_AT_ONCE).try_collect().await
    }

    pub(crate) async fn make_folders(&self, path: &Path) -> Result<(), Exception> {
        if self.find_file(path).await?.is_some() {
            return Err(Exception::exists(path));
        }
        self.check_ancestors(path).await?;
        Ok(self.mark_folder(path).await?)
    }

    /// Makes a folder exist even while it is empty.
    pub(crate) async fn mark_folder(&self, path: &Path) -> Result<()> {
        match path.in_bucket() {
            None => Ok(()),
            Some((bucket, prefix)) if prefix.is_empty() => self.peer.create_bucket(&bucket).await.map(drop),
            Some((bucket, prefix)) => self.peer.make_folder(ObjectName::of_key(&bucket, &prefix)?).await,
        }
    }

    /// Keeps the folder from which `path` was taken, in case that was its last name.
    pub(crate) async fn keep_parent(&self, path: &Path) -> Result<()> {
        match path.parent() {
            Some(parent) if !self.is_folder(&parent).await? => self.mark_folder(&parent).await,
            Some(_) | None => Ok(()),
        }
    }

    /// The number of copies that the files at a path are to have.
    pub(crate) async fn replication(&self, path: &Path) -> Result<u32> {
        let default = self.peer.layout().map_or(1, |layout| layout.replicas);
        let Some((bucket, _)) = path.in_bucket() else { return Ok(default) };
        Ok(self.peer.bucket(bucket).await?.copies().of(default))
    }

    /// The name of the key, which is no secret.
    pub(crate) fn user(&self) -> &str {
        self.peer.caller().key().map_or("shoal", |key| key.name.as_str())
    }

    /// Where relative paths begin: in the first bucket of a key that is limited to some.
    pub(crate) fn home(&self) -> String {
        let first: Option<&BucketName> = self.peer.caller().key().and_then(|key| key.rights.buckets.as_ref()?.first());
        first.map_or_else(|| format!("/user/{}", self.user()), |bucket| format!("/{bucket}"))
    }

    /// The trash is in the file's own bucket, where the same keys reach it.
    pub(crate) fn trash(&self, path: &Path) -> String {
        let top = path.in_bucket().map_or_else(|| self.home(), |(bucket, _)| format!("/{bucket}"));
        format!("{top}/.Trash/{}", self.user())
    }
}
