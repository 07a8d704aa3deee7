//! The history of a bucket as S3's versioning.
//!
//! The id of a version is Shoal's ETag of its content, so equal contents of one name are one version. Shoal has no
//! delete markers: a name that has old versions and no object is shown with one, [`DELETED`].

use std::cmp::Reverse;
use std::collections::BTreeSet;

use s3s::{S3Error, S3Result, s3_error};
use shoal_runtime::{NoncurrentVersion, Peer, PutCondition};
use shoal_types::{BucketName, Error, Manifest, ObjectName, StoredObject};

use crate::conditions::unchanged;
use crate::error::{OrS3, to_s3};

/// The id of the only version in a bucket without a history. With one it names nothing, since the history does not
/// tell which version is older than itself.
pub(crate) const NULL: &str = "null";

/// The id of a delete marker.
pub(crate) const DELETED: &str = "deleted";

/// Old versions that are read in one page.
pub(crate) const PAGE: u32 = 500;

pub(crate) async fn is_kept(peer: &Peer, bucket: &BucketName) -> S3Result<bool> {
    Ok(peer.bucket(bucket.clone()).await.or_s3()?.history_s > 0)
}

/// The id of an object's version, if its bucket has a history. It does not fail a write that was made.
pub(crate) async fn version_id(peer: &Peer, object: &StoredObject) -> Option<String> {
    is_kept(peer, &object.name.bucket_name()).await.ok()?.then(|| object.manifest.etag.0.clone())
}

pub(crate) async fn require_version(peer: &Peer, name: &ObjectName, id: &str) -> S3Result<StoredObject> {
    match peer.find_object_version(name, id).await {
        Ok(object) if object.manifest.etag.0 == id => Ok(object),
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

/// All versions of a name.
pub(crate) struct History {
    pub(crate) current: Option<StoredObject>,
    /// The latest first.
    pub(crate) old: Vec<NoncurrentVersion>,
    /// Whether the first old version was replaced by the current one, and not deleted before that came.
    is_unbroken: bool,
}

impl History {
    pub(crate) async fn read(peer: &Peer, name: &ObjectName) -> S3Result<Self> {
        let current = peer.find_object(name).await.or_s3()?;
        let (mut old, mut after) = (Vec::new(), None);
        loop {
            // The name itself comes before all others that begin with it.
            let (page, more) = peer.versions(name.to_string(), after, PAGE).await.or_s3()?;
            after = page.last().filter(|last| more && last.name == *name).map(|last| last.place.clone());
            old.extend(page.into_iter().filter(|version| version.name == *name));
            if after.is_none() {
                break;
            }
        }
        old.sort_by_key(|version| Reverse((version.replaced_ms, version.manifest.modified_ms)));
        let is_unbroken = current.as_ref().is_some_and(|object| follows_directly(&object.manifest, &old));
        let mut seen: BTreeSet<_> = current.iter().map(|object| object.manifest.etag.clone()).collect();
        old.retain(|version| seen.insert(version.manifest.etag.clone()));
        Ok(Self { current, old, is_unbroken })
    }
}

/// Whether the `current` content took the place of the latest other one among the `old`, which are sorted.
///
/// A write gets its time before it replaces anything, so a version that ended earlier was not replaced by it. A
/// version that was brought back has a new time: its first one is that of its twin in the history.
fn follows_directly(current: &Manifest, old: &[NoncurrentVersion]) -> bool {
    let Some(at) = old.iter().position(|version| version.manifest.etag != current.etag) else { return false };
    let first_ms = old[..at].iter().map(|twin| twin.manifest.modified_ms).fold(current.modified_ms, u64::min);
    first_ms <= old[at].replaced_ms
}

/// Deletes a version for good. If it is the latest, the one that it had replaced becomes current again.
pub(crate) async fn delete_version(peer: &Peer, name: &ObjectName, id: &str) -> S3Result<()> {
    let History { current, old, is_unbroken } = History::read(peer, name).await?;
    let is_latest = current.as_ref().map_or(DELETED, |object| object.manifest.etag.0.as_str()) == id;
    if is_latest {
        let condition = current.as_ref().map_or(PutCondition::IfAbsent, unchanged);
        if let Some(before) = old.first().filter(|_| is_unbroken || current.is_none()) {
            let before = require_version(peer, name, &before.manifest.etag.0).await?;
            peer.copy_object(&before, name.clone(), None, condition).await.or_s3()?;
        } else if current.is_some() {
            peer.remove_object(name.clone(), condition).await.or_s3()?;
        }
    }
    // To Shoal the beginning of an id is enough, so only whole ones are passed on.
    if (is_latest && current.is_some()) || old.iter().any(|version| version.manifest.etag.0 == id) {
        peer.purge_version(name.clone(), id.into()).await.or_s3()?;
    }
    Ok(())
}
