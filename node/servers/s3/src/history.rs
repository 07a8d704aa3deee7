//! The history of a bucket as S3's versioning.
//!
//! Versions and delete markers have [ids](VersionId). Two more kinds of id are understood, which release 0.3 gave out:
//! the whole ETag of a version, and [`DELETED`].

use http::{HeaderMap, HeaderValue};
use s3s::{S3Error, S3Result, s3_error};
use shoal_runtime::{ObjectHistory, Peer, VersionId};
use shoal_types::{BucketName, Error, ObjectName, StoredObject};

use crate::attributes::http_date;
use crate::error::{OrS3, to_s3};
use crate::names;

/// The id of the only version in a bucket without a history. With one it names nothing, since the history does not
/// tell which version is older than itself.
pub(crate) const NULL: &str = "null";

/// The id of the delete marker that is shown above the old versions of a removed name, if none is recorded.
pub(crate) const DELETED: &str = "deleted";

/// Old versions that are read in one page.
pub(crate) const PAGE: u32 = 500;

/// A delete marker as clients see it.
pub(crate) struct DeleteMarker {
    pub(crate) id: String,
    pub(crate) deleted_ms: u64,
}

impl DeleteMarker {
    /// The marker that hides the versions of a name, if it is removed.
    pub(crate) fn latest(history: &ObjectHistory) -> Option<Self> {
        let latest = history.old.first().filter(|_| history.current.is_none())?;
        let id = if latest.is_delete_marker() { latest.id().to_string() } else { DELETED.into() };
        Some(Self { id, deleted_ms: latest.replaced_ms })
    }

    /// An error with the headers that tell of this marker.
    pub(crate) fn tell(self, mut error: S3Error) -> S3Error {
        let modified = http_date(&names::timestamp(self.deleted_ms));
        let mut headers = HeaderMap::new();
        for (name, value) in [
            ("content-type", "application/xml"),
            ("x-amz-delete-marker", "true"),
            ("x-amz-version-id", self.id.as_str()),
            ("last-modified", modified.as_str()),
        ] {
            if let Ok(value) = HeaderValue::try_from(value) {
                headers.insert(name, value);
            }
        }
        error.set_headers(headers);
        error
    }
}

pub(crate) async fn is_kept(peer: &Peer, bucket: &BucketName) -> S3Result<bool> {
    Ok(peer.bucket(bucket.clone()).await.or_s3()?.history_s > 0)
}

/// The id of an object's version, if its bucket has a history. It does not fail a write that was made.
pub(crate) async fn version_id(peer: &Peer, object: &StoredObject) -> Option<String> {
    is_kept(peer, &object.name.bucket_name()).await.ok()?.then(|| VersionId::of(&object.manifest).to_string())
}

/// Whether an id names this object. To Shoal the beginning of an ETag is enough, but not to S3.
pub(crate) fn is_id_of(id: &str, object: &StoredObject) -> bool {
    object.manifest.etag.0 == id || VersionId::parse(id) == Some(VersionId::of(&object.manifest))
}

pub(crate) fn is_marker_id(id: &str) -> bool {
    id == DELETED || VersionId::parse(id).is_some_and(|id| id.is_delete_marker())
}

pub(crate) async fn require_version(peer: &Peer, name: &ObjectName, id: &str) -> S3Result<StoredObject> {
    if is_marker_id(id) {
        let history = peer.object_history(name).await.or_s3()?;
        let recorded = history.old.iter().find(|version| version.id().to_string() == id);
        let recorded = recorded.map(|marker| DeleteMarker { id: id.into(), deleted_ms: marker.replaced_ms });
        return Err(match recorded.or(DeleteMarker::latest(&history).filter(|marker| marker.id == id)) {
            Some(marker) => marker.tell(s3_error!(MethodNotAllowed, "this version is a delete marker")),
            None => no_such_version(id),
        });
    }
    match peer.find_object_version(name, id).await {
        Ok(object) if is_id_of(id, &object) => Ok(object),
        Ok(_) | Err(Error::NotFound { .. } | Error::Invalid { .. }) => Err(no_such_version(id)),
        Err(error) => Err(to_s3(error)),
    }
}

pub(crate) fn no_such_version(id: &str) -> S3Error {
    if id == NULL {
        return s3_error!(
            NoSuchVersion,
            "with versioning, what was the version \"null\" has an id like any other: find it with ListObjectVersions"
        );
    }
    s3_error!(NoSuchVersion, "the object has no version {id:?}")
}

/// Deletes a version or a delete marker for good. If it is the latest, the one below it becomes the latest.
pub(crate) async fn delete_version(peer: &Peer, name: &ObjectName, id: &str) -> S3Result<()> {
    let id = match VersionId::parse(id) {
        Some(id) => Some(id),
        None if id == DELETED => return peer.undelete(name).await.or_s3(),
        None => peer.object_history(name).await.or_s3()?.first_with_etag(id),
    };
    match id {
        Some(id) => peer.delete_version(name, &id).await.or_s3(),
        None => Ok(()),
    }
}
