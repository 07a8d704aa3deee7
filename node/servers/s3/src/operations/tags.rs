//! The tags of an object.

use std::collections::BTreeMap;

use s3s::dto::{
    DeleteObjectTaggingInput, DeleteObjectTaggingOutput, GetObjectTaggingInput, GetObjectTaggingOutput,
    PutObjectTaggingInput, PutObjectTaggingOutput, Tag,
};
use s3s::{S3Request, S3Result, s3_error};
use shoal_runtime::Peer;
use shoal_types::Attributes;

use crate::error::OrS3;
use crate::{attributes, history, names};

pub(super) async fn get_object_tagging(
    peer: &Peer,
    request: S3Request<GetObjectTaggingInput>,
) -> S3Result<GetObjectTaggingOutput> {
    let input = request.input;
    let object = names::require_object(peer, &input.bucket, &input.key, input.version_id.as_deref()).await?;
    let version_id = history::version_id(peer, &object).await;
    let tags = object.attributes.tags.into_iter().map(|(key, value)| Tag { key: Some(key), value: Some(value) });
    Ok(GetObjectTaggingOutput { tag_set: tags.collect(), version_id })
}

pub(super) async fn put_object_tagging(
    peer: &Peer,
    request: S3Request<PutObjectTaggingInput>,
) -> S3Result<PutObjectTaggingOutput> {
    let PutObjectTaggingInput { bucket, key, version_id, tagging, .. } = request.input;
    let pairs = tagging.tag_set.into_iter().map(|tag| (tag.key.unwrap_or_default(), tag.value.unwrap_or_default()));
    let tags = attributes::tags(pairs)?;
    Ok(PutObjectTaggingOutput { version_id: replace(peer, &bucket, &key, version_id, tags).await? })
}

pub(super) async fn delete_object_tagging(
    peer: &Peer,
    request: S3Request<DeleteObjectTaggingInput>,
) -> S3Result<DeleteObjectTaggingOutput> {
    let DeleteObjectTaggingInput { bucket, key, version_id, .. } = request.input;
    Ok(DeleteObjectTaggingOutput { version_id: replace(peer, &bucket, &key, version_id, BTreeMap::new()).await? })
}

/// Returns the id of the version.
async fn replace(
    peer: &Peer,
    bucket: &str,
    key: &str,
    version: Option<String>,
    tags: BTreeMap<String, String>,
) -> S3Result<Option<String>> {
    let null = version.as_deref().filter(|id| *id == history::NULL);
    let current = names::require_object(peer, bucket, key, null).await?;
    if version.is_some_and(|id| id != history::NULL && !history::is_id_of(&id, &current)) {
        return Err(s3_error!(NotImplemented, "only the tags of the current version can be changed"));
    }
    let edit = |attributes: &mut Attributes| attributes.tags.clone_from(&tags);
    let changed = peer.change_attributes(&current.name, edit).await.or_s3()?;
    Ok(history::version_id(peer, &changed).await)
}
