//! `DeleteObject` and `DeleteObjects`.

use std::collections::BTreeMap;

use futures::{FutureExt, StreamExt, stream};
use s3s::dto::{
    self, DeleteObjectInput, DeleteObjectOutput, DeleteObjectsInput, DeleteObjectsOutput, DeletedObject, ETagCondition,
    Timestamp,
};
use s3s::{S3Request, S3Result, s3_error};
use shoal_runtime::{Peer, PutCondition};
use shoal_types::{BucketName, ObjectName, StoredObject};

use crate::error::OrS3;
use crate::limits::{DELETED_KEYS_MAX, NAMES_AT_ONCE};
use crate::names::xml_text;
use crate::{conditions, history, names};

/// What is to be deleted, and what the client expects of it.
struct Deletion {
    key: String,
    version: Option<String>,
    etag: Option<ETagCondition>,
    modified: Option<Timestamp>,
    bytes: Option<i64>,
}

pub(super) async fn delete_object(peer: &Peer, request: S3Request<DeleteObjectInput>) -> S3Result<DeleteObjectOutput> {
    let input = request.input;
    let bucket = names::require_bucket(peer, &input.bucket).await?;
    let deletion = Deletion {
        key: input.key,
        version: input.version_id,
        etag: input.if_match,
        modified: input.if_match_last_modified_time,
        bytes: input.if_match_size,
    };
    let deleted = deletion.run(peer, &bucket).await?;
    Ok(DeleteObjectOutput {
        delete_marker: deleted.delete_marker,
        version_id: deleted.delete_marker_version_id.or(deleted.version_id),
        ..Default::default()
    })
}

pub(super) async fn delete_objects(
    peer: &Peer,
    request: S3Request<DeleteObjectsInput>,
) -> S3Result<DeleteObjectsOutput> {
    let DeleteObjectsInput { bucket, delete, .. } = request.input;
    if delete.objects.len() > DELETED_KEYS_MAX {
        return Err(s3_error!(MalformedXML, "one request deletes at most {DELETED_KEYS_MAX} keys"));
    }
    let bucket = names::require_bucket(peer, &bucket).await?;
    // Versions of one key are deleted one after the other, since each may restore another.
    let mut by_key = BTreeMap::<String, Vec<Deletion>>::new();
    for it in delete.objects {
        let (etag, modified) = (it.e_tag.map(ETagCondition::ETag), it.last_modified_time);
        let deletion = Deletion { key: it.key.clone(), version: it.version_id, etag, modified, bytes: it.size };
        by_key.entry(it.key).or_default().push(deletion);
    }
    let work: Vec<_> = by_key.into_values().map(|deletions| run_all(peer, &bucket, deletions).boxed()).collect();
    let outcomes: Vec<_> = stream::iter(work).buffered(NAMES_AT_ONCE).collect().await;
    let (mut deleted, mut errors) = (Vec::new(), Vec::new());
    for outcome in outcomes.into_iter().flatten() {
        match outcome {
            Ok(_) if delete.quiet == Some(true) => {}
            Ok(object) => deleted.push(object),
            Err(error) => errors.push(error),
        }
    }
    Ok(DeleteObjectsOutput { deleted: Some(deleted), errors: Some(errors), ..Default::default() })
}

async fn run_all(peer: &Peer, bucket: &BucketName, deletions: Vec<Deletion>) -> Vec<Result<DeletedObject, dto::Error>> {
    let mut outcomes = Vec::new();
    for deletion in deletions {
        outcomes.push(deletion.run(peer, bucket).await.map_err(|error| dto::Error {
            code: Some(error.code().as_str().into()),
            message: error.message().map(String::from),
            key: Some(xml_text(&deletion.key)),
            version_id: deletion.version.as_deref().map(xml_text),
        }));
    }
    outcomes
}

impl Deletion {
    /// It succeeds where there is nothing to delete.
    async fn run(&self, peer: &Peer, bucket: &BucketName) -> S3Result<DeletedObject> {
        let has_history = history::is_kept(peer, bucket).await?;
        let version = match self.version.as_deref() {
            Some(history::NULL) if !has_history => None,
            Some(id) if !has_history || id == history::NULL || id.is_empty() => {
                return Err(history::no_such_version(id));
            }
            version => version,
        };
        let mut marker = version.filter(|id| history::is_marker_id(id)).map(String::from);
        if let Ok(name) = ObjectName::of_key(bucket, &self.key) {
            let condition = self.condition(peer, &name, version).await?;
            match (version, condition) {
                (Some(id), _) => history::delete_version(peer, &name, id).await?,
                (None, Some(condition)) => {
                    let removed = peer.remove_with_marker(&name, &condition).await;
                    marker = removed.map_err(|error| conditions::refusal(&condition, error))?.map(|id| id.to_string());
                }
                (None, None) => {}
            }
        }
        Ok(DeletedObject {
            key: Some(xml_text(&self.key)),
            version_id: self.version.as_deref().map(xml_text),
            delete_marker: marker.is_some().then_some(true),
            delete_marker_version_id: marker,
        })
    }

    /// Checks what the client expects, and gives the condition that it still holds. `None` if there is no object.
    async fn condition(&self, peer: &Peer, name: &ObjectName, version: Option<&str>) -> S3Result<Option<PutCondition>> {
        if self.etag.is_none() && self.modified.is_none() && self.bytes.is_none() {
            return Ok(Some(PutCondition::Always));
        }
        let found = match version {
            Some(id) => Some(history::require_version(peer, name, id).await?),
            None => peer.find_object(name).await.or_s3()?,
        };
        match found {
            Some(object) if !self.expects(&object) => Err(conditions::failed()),
            found => Ok(found.as_ref().map(conditions::unchanged)),
        }
    }

    fn expects(&self, object: &StoredObject) -> bool {
        self.etag.as_ref().is_none_or(|etag| conditions::is_named(etag, object))
            && self.modified.as_ref().is_none_or(|time| *time == names::timestamp(object.manifest.modified_ms))
            && self.bytes.is_none_or(|bytes| u64::try_from(bytes) == Ok(object.manifest.bytes))
    }
}
