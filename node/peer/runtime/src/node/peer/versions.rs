//! Versions by their ids, and delete markers, as S3 has them.

use shoal_cluster::common::client_load::ClientRequest;
use shoal_objects::metadata::conditional_write::ConditionalWrite;
use shoal_objects::metadata::history::ObjectHistory;
use shoal_objects::metadata::version_id::VersionId;
use shoal_objects::metadata::versions::NoncurrentVersion;
use shoal_types::{BucketName, ObjectName, RegisterPlace, Result, StoredObject};

use super::Peer;

impl Peer {
    /// The versions and delete markers of a name, in the order in which they were made.
    pub async fn object_history(&self, name: &ObjectName) -> Result<ObjectHistory> {
        self.check_read(name.as_str())?;
        self.services.metadata.history(name).await
    }

    /// Like [`Peer::versions`] for the keys of one bucket, with delete markers.
    pub async fn versions_and_markers(
        &self,
        bucket: &BucketName,
        prefix: &str,
        after: Option<RegisterPlace>,
        limit: u32,
    ) -> Result<(Vec<NoncurrentVersion>, bool)> {
        self.check_read(bucket.for_clients()?.as_str())?;
        self.services.metadata.list_versions_and_markers(&format!("{bucket}/{prefix}"), after, limit).await
    }

    /// An old version with its attributes, unless it was deleted since it was listed.
    pub async fn read_version(&self, version: &NoncurrentVersion) -> Result<Option<StoredObject>> {
        self.check_read(version.name.as_str())?;
        self.services.metadata.read_version(version).await
    }

    /// Like [`Peer::remove_object`]. In a bucket with a history it returns the id of the delete marker, and without a
    /// condition it leaves one even if there was no object.
    pub async fn remove_with_marker(
        &self,
        name: &ObjectName,
        conditional: impl Into<ConditionalWrite>,
    ) -> Result<Option<VersionId>> {
        self.check_write("remove", name.as_str())?;
        let _request = ClientRequest::begin(&self.services.node);
        self.services.metadata.remove_with_marker(name, &self.scoped(conditional)).await
    }

    /// Deletes one version or delete marker for good. If it was the latest, the one below it becomes the latest.
    pub async fn delete_version(&self, name: &ObjectName, id: &VersionId) -> Result<()> {
        self.check_write("purge a version", name.as_str())?;
        let _request = ClientRequest::begin(&self.services.node);
        self.services.objects.delete_version(name, id).await
    }

    /// Restores the latest version of a name whose removal has left no delete marker, as those of release 0.3.
    pub async fn undelete(&self, name: &ObjectName) -> Result<()> {
        self.check_write("restore", name.as_str())?;
        let _request = ClientRequest::begin(&self.services.node);
        self.services.objects.undelete(name, u64::MAX).await
    }
}
