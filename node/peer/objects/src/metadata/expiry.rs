//! Deletes the objects and old versions that a bucket's rules let expire.

use futures::{StreamExt, TryStreamExt, stream};
use shoal_cluster::common::ServiceFuture;
use shoal_types::{Error, ObjectEntry, Result};

use crate::metadata::Metadata;
use crate::metadata::conditional_write::PutCondition;

/// Versions that are listed in one page.
const PAGE: u32 = 500;

/// Versions that are deleted at the same time.
const REMOVED_AT_ONCE: usize = 16;

impl Metadata {
    /// Removes a listed object, unless it was put again since. A history keeps it as an old version.
    pub async fn expire_object(&self, listed: &ObjectEntry) -> Result<bool> {
        match self.remove(&listed.name, &PutCondition::if_unchanged(&listed.manifest).into(), false).await {
            Err(Error::Conflict { .. }) => Ok(false),
            removed => removed,
        }
    }

    /// Deletes the versions and delete markers below `prefix` that were replaced by `until_ms`. Returns how many
    /// versions.
    pub fn expire_versions_under<'a>(&'a self, prefix: &'a str, until_ms: u64) -> ServiceFuture<'a, Result<usize>> {
        Box::pin(self.expire_versions_by(prefix, move |_| until_ms))
    }

    /// Deletes the versions that are older than their bucket's history, without waiting for the next round.
    pub fn expire_histories(&self, now_ms: u64) -> ServiceFuture<'_, Result<usize>> {
        Box::pin(self.expire_versions_by("", move |history_s| now_ms.saturating_sub(history_s.saturating_mul(1_000))))
    }

    /// `until_ms` gets the seconds of the history of a version's bucket.
    async fn expire_versions_by(&self, prefix: &str, until_ms: impl Fn(u64) -> u64 + Send) -> Result<usize> {
        let (mut after, mut count) = (None, 0);
        loop {
            let (page, more) = self.list_versions_and_markers(prefix, after, PAGE).await?;
            after = page.last().map(|version| version.place.clone());
            let mut removals = Vec::new();
            for version in page {
                let history_s = self.bucket_settings(&version.name.bucket_name()).await?.history_s;
                let until_ms = until_ms(history_s);
                if version.replaced_ms <= until_ms {
                    removals.push(async move {
                        let removed = self.remove_version(&version, move |ms| ms <= until_ms).await;
                        removed.map(|is_removed| is_removed && !version.is_delete_marker())
                    });
                }
            }
            let removed: Vec<bool> = stream::iter(removals).buffer_unordered(REMOVED_AT_ONCE).try_collect().await?;
            count += removed.into_iter().filter(|is_removed| *is_removed).count();
            if !more || after.is_none() {
                return Ok(count);
            }
        }
    }
}
