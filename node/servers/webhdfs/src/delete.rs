//! Deletes files and folders.

use futures::TryStreamExt;
use shoal_runtime::{BucketRemoval, PutCondition};
use shoal_types::{ObjectName, Result};

use crate::exception::{Exception, ExceptionClass};
use crate::file_system::{FileSystem, PathEntry};
use crate::path::Path;

impl FileSystem {
    /// Returns whether the path existed. As in HDFS, the root is never deleted.
    pub(crate) async fn delete(&self, path: &Path, is_recursive: bool) -> Result<bool, Exception> {
        let (Some((bucket, prefix)), Some(found)) = (path.in_bucket(), self.find(path).await?) else {
            return Ok(false);
        };
        let was_there = match found {
            PathEntry::File(file) => self.peer.remove_object(file.name, PutCondition::Always).await?,
            PathEntry::Folder if is_recursive => {
                let mut pages = self.walk(bucket.clone(), prefix);
                while let Some(page) = pages.try_next().await? {
                    let names: Result<_> = page.iter().map(|object| ObjectName::of_key(&bucket, &object.key)).collect();
                    for removed in self.peer.remove_many(names?).await {
                        removed?;
                    }
                }
                self.unmark_folder(path).await?;
                true
            }
            PathEntry::Folder => {
                self.check_empty(path).await?;
                self.unmark_folder(path).await?;
                true
            }
        };
        self.keep_parent(path).await?;
        Ok(was_there)
    }

    pub(crate) async fn check_empty(&self, folder: &Path) -> Result<(), Exception> {
        if self.is_empty(folder).await? { Ok(()) } else { Err(not_empty(folder)) }
    }

    /// Removes what keeps an empty folder in existence.
    pub(crate) async fn unmark_folder(&self, folder: &Path) -> Result<(), Exception> {
        let Some((bucket, prefix)) = folder.in_bucket() else { return Ok(()) };
        if !prefix.is_empty() {
            self.peer.remove_object(ObjectName::of_key(&bucket, &prefix)?, PutCondition::Always).await?;
        } else if self.peer.remove_bucket(&bucket).await? == BucketRemoval::NotEmpty {
            return Err(not_empty(folder));
        }
        Ok(())
    }
}

fn not_empty(folder: &Path) -> Exception {
    ExceptionClass::DirectoryNotEmpty.saying(format!("{folder} is not empty"))
}
