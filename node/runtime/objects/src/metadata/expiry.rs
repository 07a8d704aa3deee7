//! Deletes the objects and old versions that a bucket's rules let expire.

use shoal_cluster::common::ServiceFuture;
use shoal_types::{Error, ObjectEntry, Result};

use crate::metadata::Metadata;
use crate::metadata::conditional_write::PutCondition;

/// Versions that are listed in one page.
const PAGE: u32 = 500;

impl Metadata {
    /// Removes a listed object, unless it was put again since. A history keeps it as an old version.
    pub async fn expire_object(&self, listed: &ObjectEntry) -> Result<bool> {
        match self.remove(&listed.name, &PutCondition::if_unchanged(&listed.manifest).into(), false).await {
            Err(Error::Conflict { .. }) => Ok(false),
            removed => removed,
        }
    }

    /// Deletes the versions below `prefix` that were replaced by `until_ms`. Returns how many.
    pub fn expire_versions_under<'a>(&'a self, prefix: &'a str, until_ms: u64) -> ServiceFuture<'a, Result<usize>> {
        Box::pin(async move {
            let (mut after, mut count) = (None, 0);
            loop {
                let (page, more) = self.list_versions(prefix, after, PAGE).await?;
                after = page.last().map(|version| version.place.clone());
                for version in page {
                    if version.replaced_ms <= until_ms {
                        count += usize::from(self.remove_version(&version, |ms| ms <= until_ms).await?);
                    }
                }
                if !more || after.is_none() {
                    return Ok(count);
                }
            }
        })
    }
}
