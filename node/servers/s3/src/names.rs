//! The names in requests, and the buckets and objects that they stand for.

use std::time::{Duration, SystemTime};

use s3s::dto::{ETag, Owner, Timestamp};
use s3s::validation::NameValidation;
use s3s::{S3Error, S3ErrorCode, S3Result, s3_error};
use shoal_runtime::Peer;
use shoal_types::{BucketName, ObjectName, StoredObject};

use crate::error::{OrS3, with_code};
use crate::history;

/// Shoal's rules for the names of buckets, which are wider than Amazon's.
pub(crate) struct BucketNames;

impl NameValidation for BucketNames {
    fn validate_bucket_name(&self, name: &str) -> bool {
        bucket_name(name).is_ok()
    }
}

pub(crate) fn bucket_name(text: &str) -> S3Result<BucketName> {
    let checked = BucketName::new(text).and_then(|bucket| bucket.for_clients().cloned());
    checked.map_err(|error| with_code(S3ErrorCode::InvalidBucketName, &error))
}

/// A bucket that exists, or did a few seconds ago.
pub(crate) async fn require_bucket(peer: &Peer, text: &str) -> S3Result<BucketName> {
    let bucket = bucket_name(text)?;
    if peer.has_bucket(&bucket).await.or_s3()? { Ok(bucket) } else { Err(no_such_bucket(&bucket)) }
}

pub(crate) fn no_such_bucket(bucket: &BucketName) -> S3Error {
    s3_error!(NoSuchBucket, "there is no bucket '{bucket}'; make it with: aws s3 mb s3://{bucket}")
}

/// The name of an object that is to be written.
pub(crate) async fn target(peer: &Peer, bucket: &str, key: &str) -> S3Result<ObjectName> {
    ObjectName::of_key(&require_bucket(peer, bucket).await?, key).or_s3()
}

/// An object, or one of its versions. A key that no object can have is merely absent.
pub(crate) async fn require_object(
    peer: &Peer,
    bucket: &str,
    key: &str,
    version: Option<&str>,
) -> S3Result<StoredObject> {
    let found = match (ObjectName::of_key(&bucket_name(bucket)?, key), version) {
        (Ok(name), None | Some(history::NULL)) => peer.find_object(&name).await.or_s3()?,
        (Ok(name), Some(version)) => Some(history::require_version(peer, &name, version).await?),
        (Err(_), _) => None,
    };
    // Asked after the object, which may else be from a history that has begun in between.
    if version == Some(history::NULL) && history::is_kept(peer, &bucket_name(bucket)?).await? {
        return Err(history::no_such_version(history::NULL));
    }
    if let Some(object) = found {
        return Ok(object);
    }
    let bucket = require_bucket(peer, bucket).await?;
    let missing = s3_error!(NoSuchKey, "there is no object '{bucket}/{}'", xml_text(key));
    if let Ok(name) = ObjectName::of_key(&bucket, key)
        && history::is_kept(peer, &bucket).await?
        && let Ok(history) = peer.object_history(&name).await
        && let Some(marker) = history::DeleteMarker::latest(&history)
    {
        return Err(marker.tell(missing));
    }
    Err(missing)
}

/// Everything belongs to the mesh. Keys have rights, and own nothing.
pub(crate) fn owner() -> Owner {
    Owner { id: Some("shoal".into()), display_name: Some("shoal".into()) }
}

pub(crate) fn etag(object: &StoredObject) -> ETag {
    ETag::Strong(object.s3_etag())
}

/// A time of the mesh in whole seconds, so that headers and XML agree.
pub(crate) fn timestamp(ms: u64) -> Timestamp {
    /// The last second of the year 9999.
    const SECONDS_MAX: u64 = 253_402_300_799;
    (SystemTime::UNIX_EPOCH + Duration::from_secs((ms / 1000).min(SECONDS_MAX))).into()
}

/// A client's text without the characters that XML cannot have, not even escaped.
pub(crate) fn xml_text(text: &str) -> String {
    let is_illegal = |c: char| matches!(c, '\0'..='\x08' | '\x0b' | '\x0c' | '\x0e'..='\x1f' | '\u{fffe}' | '\u{ffff}');
    text.replace(is_illegal, "\u{fffd}")
}
