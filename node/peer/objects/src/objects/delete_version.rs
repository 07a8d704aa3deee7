//! Deletes one version or delete marker. If it was the latest, the one below it becomes the latest.
//!
//! A restore writes the name and then reads the version's record. A deletion writes that record and then reads the
//! name. So if a version is deleted while it is being restored, one of the two notices, and it does not stay.
//! Likewise a name is removed before the marker that hides its versions is read, so none stays hidden without one.

use shoal_cluster::common::ServiceFuture;
use shoal_types::{Error, ObjectName, Result};

use crate::metadata::names::NameRecord;
use crate::metadata::version_id::VersionId;
use crate::metadata::versions::NoncurrentVersion;
use crate::objects::Objects;

/// How often others may change the name in between, before a deletion gives up.
const TRIES: u32 = 32;

impl Objects {
    /// Deletes a version for good, and no other. It succeeds if there is none with this id.
    pub fn delete_version<'a>(&'a self, name: &'a ObjectName, id: &'a VersionId) -> ServiceFuture<'a, Result<()>> {
        Box::pin(async move {
            for _ in 0..TRIES {
                let record = self.metadata.read_record(name).await?;
                let (its, others): (Vec<_>, Vec<_>) =
                    self.metadata.versions_of(name).await?.into_iter().partition(|version| version.id() == *id);
                self.remove_records(&its).await?;
                if record.version_id().as_ref() == Some(id) && !record.is_live() {
                    let number = record.version_number();
                    if !self.step_back(name, record, &others).await? {
                        continue;
                    }
                    // A writer that has read the name earlier may be about to archive it.
                    self.metadata.write_version_tombstone(name, number).await?;
                }
                let now = self.metadata.read_record(name).await?;
                if id.is_delete_marker() && (!its.is_empty() || now.deleted_ms == Some(id.modified_ms)) {
                    return self.undelete(name, id.modified_ms).await;
                }
                if now.version_id().as_ref() != Some(id) || now.is_live() {
                    return Ok(());
                }
            }
            Err(too_busy(name))
        })
    }

    /// Restores the latest version of a removed name, if it is older than `before_ms` and no delete marker is above it.
    pub fn undelete<'a>(&'a self, name: &'a ObjectName, before_ms: u64) -> ServiceFuture<'a, Result<()>> {
        Box::pin(async move {
            for _ in 0..TRIES {
                let record = self.metadata.read_record(name).await?;
                if record.manifest.is_some() {
                    return Ok(());
                }
                let old = self.metadata.versions_of(name).await?;
                if old.first().is_none_or(|latest| latest.manifest.modified_ms >= before_ms)
                    || self.step_back(name, record, &old).await?
                {
                    return Ok(());
                }
            }
            Err(too_busy(name))
        })
    }

    /// Replaces `record` by the first of the `old` versions, which keeps its id. If that is a delete marker, or there
    /// is none, the name is removed. Returns `false` if nothing was changed because the name has another record.
    pub(crate) async fn step_back(
        &self,
        name: &ObjectName,
        mut record: NameRecord,
        old: &[NoncurrentVersion],
    ) -> Result<bool> {
        let mut is_changed = false;
        for version in old {
            if version.is_delete_marker() {
                if record.manifest.is_some() {
                    let Some(removed) = self.metadata.compare_and_swap(name, &record, None, || false).await? else {
                        return Ok(is_changed);
                    };
                    (record, is_changed) = (removed, true);
                }
                if self.metadata.read_version(version).await?.is_some() {
                    return Ok(true);
                }
                continue;
            }
            let Some(object) = self.metadata.read_version(version).await? else { continue };
            let lease = self.claim(name, &object.manifest).await?;
            let restore = self.metadata.compare_and_swap(name, &record, Some(&object), lease.expiry(&self.node));
            let Some(restored) = self.gc.list_leased(std::slice::from_ref(&lease), Box::pin(restore)).await? else {
                return Ok(is_changed);
            };
            if self.metadata.read_version(version).await?.is_some() {
                let its: Vec<_> = old.iter().filter(|other| other.id() == version.id()).cloned().collect();
                self.remove_records(&its).await?;
                return Ok(true);
            }
            (record, is_changed) = (restored, true);
        }
        if record.manifest.is_none() {
            return Ok(true);
        }
        Ok(self.metadata.compare_and_swap(name, &record, None, || false).await?.is_some() || is_changed)
    }

    async fn remove_records(&self, versions: &[NoncurrentVersion]) -> Result<()> {
        for version in versions {
            self.metadata.write_version_tombstone(&version.name, version.place.version).await?;
        }
        Ok(())
    }
}

fn too_busy(name: &ObjectName) -> Error {
    Error::contended(name.to_string(), TRIES)
}
