//! `ListObjectVersions`. See [`history`] for what a version is.

use std::collections::BTreeSet;

use futures::{FutureExt, StreamExt, TryStreamExt, stream};
use s3s::dto::{
    DeleteMarkerEntry, ETag, ListObjectVersionsInput, ListObjectVersionsOutput, ObjectVersion,
    ObjectVersionStorageClass,
};
use s3s::{S3Request, S3Result};
use shoal_runtime::{Peer, VersionId};
use shoal_types::{BucketName, ListEntry, ListQuery, Manifest, ObjectName, ObjectSummary, RegisterPlace};

use super::list;
use crate::error::OrS3;
use crate::history::{self, DeleteMarker};
use crate::limits::NAMES_AT_ONCE;
use crate::names;
use crate::paging::{self, Encoding};

/// An entry of the listing.
enum Row {
    Prefix(String),
    Version { object: ObjectSummary, id: String, is_latest: bool },
    DeleteMarker { key: String, marker: DeleteMarker, is_latest: bool },
}

impl Row {
    /// The key and the version after which the next page begins.
    fn markers(&self) -> (&str, Option<&str>) {
        match self {
            Self::Prefix(prefix) => (prefix, None),
            Self::Version { object, id, .. } => (&object.key, Some(id)),
            Self::DeleteMarker { key, marker, .. } => (key, Some(&marker.id)),
        }
    }
}

pub(super) async fn list_object_versions(
    peer: &Peer,
    request: S3Request<ListObjectVersionsInput>,
) -> S3Result<ListObjectVersionsOutput> {
    let input = request.input;
    let (bucket, encoding) = (names::bucket_name(&input.bucket)?, Encoding::parse(input.encoding_type.as_ref())?);
    let query = paging::query(input.prefix, input.delimiter, input.key_marker, input.max_keys)?;
    let after_version = input.version_id_marker.filter(|id| !id.is_empty());
    let page = list::read_page(peer, &input.bucket, &query).await?;
    let mut last_key = None;
    let (rows, is_truncated) = if query.limit > 0 && history::is_kept(peer, &bucket).await? {
        let mut keys = keys_with_old_versions(peer, &bucket, &query).await?;
        keys.extend(page.entries.iter().map(|entry| entry.key().to_owned()));
        let (keys, has_more_keys) = first_keys(keys, query.limit as usize);
        last_key = keys.last().cloned();
        let (rows, more) = rows_of_keys(peer, &bucket, &query, after_version.as_deref(), keys).await?;
        (rows, more || has_more_keys || page.is_truncated)
    } else {
        let row = |entry| match entry {
            ListEntry::Prefix(prefix) => Row::Prefix(prefix),
            ListEntry::Object(object) => Row::Version { object, id: history::NULL.into(), is_latest: true },
        };
        (page.entries.into_iter().map(row).collect(), page.is_truncated)
    };

    // A page has no rows if all its keys were deleted meanwhile.
    let markers = rows.last().map(Row::markers).or(last_key.as_deref().map(|key| (key, None)));
    let (next_key, next_version) = markers.filter(|_| is_truncated).unzip();
    let mut answer = ListObjectVersionsOutput {
        name: Some(input.bucket),
        prefix: Some(encoding.apply(&query.prefix)),
        delimiter: encoding.apply_to(query.delimiter.as_deref()),
        key_marker: Some(encoding.apply(query.after.as_deref().unwrap_or_default())),
        version_id_marker: Some(names::xml_text(after_version.as_deref().unwrap_or_default())),
        next_key_marker: encoding.apply_to(next_key),
        next_version_id_marker: next_version.flatten().map(String::from),
        max_keys: Some(query.limit as i32),
        is_truncated: Some(is_truncated),
        encoding_type: input.encoding_type,
        ..Default::default()
    };
    for row in rows {
        add(&mut answer, row, encoding);
    }
    Ok(answer)
}

/// The keys and common prefixes of old versions: the first ones, and more than a page if there are.
async fn keys_with_old_versions(peer: &Peer, bucket: &BucketName, query: &ListQuery) -> S3Result<BTreeSet<String>> {
    let place = |key: &str| RegisterPlace::of_name(&format!("{bucket}/{key}"));
    let (mut keys, mut after) = (BTreeSet::new(), query.after.as_deref().map(place));
    while keys.len() <= query.limit as usize {
        let (page, more) = peer.versions_and_markers(bucket, &query.prefix, after, history::PAGE).await.or_s3()?;
        for key in page.iter().map(|version| version.name.folder_key()).filter(|key| key.starts_with(&query.prefix)) {
            let key = query.common_prefix(key).unwrap_or(key);
            keys.extend((query.after.as_deref() < Some(key)).then(|| key.to_owned()));
        }
        let Some(last) = page.last().filter(|_| more) else { break };
        let behind_folder = query.common_prefix(last.name.folder_key()).map(|it| place(&format!("{it}{}", char::MAX)));
        after = Some(behind_folder.filter(|behind| behind.name > last.place.name).unwrap_or(last.place.clone()));
    }
    Ok(keys)
}

/// The first keys of the two listings, and whether more follow. Behind these one listing may have ended early, so
/// going on in the place of keys that were deleted meanwhile would skip some.
fn first_keys(keys: BTreeSet<String>, limit: usize) -> (BTreeSet<String>, bool) {
    let more = keys.len() > limit;
    (keys.into_iter().take(limit).collect(), more)
}

/// A page of rows, and whether more follow. It begins with the rest of the key at which the last page has ended.
async fn rows_of_keys(
    peer: &Peer,
    bucket: &BucketName,
    query: &ListQuery,
    after_version: Option<&str>,
    keys: BTreeSet<String>,
) -> S3Result<(Vec<Row>, bool)> {
    let mut rows = Vec::new();
    if let (Some(key), Some(id)) = (query.after.clone(), after_version)
        && key.starts_with(&query.prefix)
        && query.common_prefix(&key).is_none()
    {
        rows = rows_of_key(peer, bucket, query, key).await?;
        match rows.iter().position(|row| row.markers().1 == Some(id)) {
            Some(at) => drop(rows.drain(..=at)),
            // That version was deleted since. Ids have the order of their versions.
            None => {
                let last = VersionId::parse(id);
                rows.retain(|row| last.is_none() || row.markers().1.and_then(VersionId::parse) < last);
            }
        }
    }
    let work: Vec<_> = keys.into_iter().map(|key| rows_of_key(peer, bucket, query, key).boxed()).collect();
    let mut histories = stream::iter(work).buffered(NAMES_AT_ONCE);
    while rows.len() <= query.limit as usize
        && let Some(more) = histories.try_next().await?
    {
        rows.extend(more);
    }
    let more = rows.len() > query.limit as usize;
    rows.truncate(query.limit as usize);
    Ok((rows, more))
}

async fn rows_of_key(peer: &Peer, bucket: &BucketName, query: &ListQuery, key: String) -> S3Result<Vec<Row>> {
    if query.common_prefix(&key).is_some() {
        return Ok(vec![Row::Prefix(key)]);
    }
    let name = ObjectName::of_key(bucket, &key).or_s3()?;
    let history = peer.object_history(&name).await.or_s3()?;
    let mut rows = Vec::new();
    rows.extend(history.current.iter().map(|object| version(&key, &object.manifest, object.s3_etag(), true)));
    let marker_row = |marker, is_latest| Row::DeleteMarker { key: key.clone(), marker, is_latest };
    let unrecorded = DeleteMarker::latest(&history).filter(|marker| marker.id == history::DELETED);
    rows.extend(unrecorded.map(|marker| marker_row(marker, true)));
    for old in &history.old {
        if old.is_delete_marker() {
            let marker = DeleteMarker { id: old.id().to_string(), deleted_ms: old.replaced_ms };
            rows.push(marker_row(marker, rows.is_empty()));
            continue;
        }
        // The ETag of an upload in parts is not in its manifest.
        let etag = match old.manifest.md5.clone() {
            Some(md5) => Some(md5),
            None => peer.read_version(old).await.or_s3()?.map(|object| object.s3_etag()),
        };
        rows.extend(etag.map(|etag| version(&key, &old.manifest, etag, false)));
    }
    Ok(rows)
}

fn version(key: &str, manifest: &Manifest, s3_etag: String, is_latest: bool) -> Row {
    let object = ObjectSummary { key: key.into(), bytes: manifest.bytes, modified_ms: manifest.modified_ms, s3_etag };
    Row::Version { object, id: VersionId::of(manifest).to_string(), is_latest }
}

fn add(answer: &mut ListObjectVersionsOutput, row: Row, encoding: Encoding) {
    match row {
        Row::Prefix(prefix) => answer.common_prefixes.get_or_insert_default().push(encoding.common_prefix(&prefix)),
        Row::Version { object, id, is_latest } => answer.versions.get_or_insert_default().push(ObjectVersion {
            key: Some(encoding.apply(&object.key)),
            version_id: Some(id),
            is_latest: Some(is_latest),
            e_tag: Some(ETag::Strong(object.s3_etag)),
            size: Some(object.bytes as i64),
            last_modified: Some(names::timestamp(object.modified_ms)),
            storage_class: Some(ObjectVersionStorageClass::from_static(ObjectVersionStorageClass::STANDARD)),
            owner: Some(names::owner()),
            ..Default::default()
        }),
        Row::DeleteMarker { key, marker, is_latest } => {
            answer.delete_markers.get_or_insert_default().push(DeleteMarkerEntry {
                key: Some(encoding.apply(&key)),
                version_id: Some(marker.id),
                is_latest: Some(is_latest),
                last_modified: Some(names::timestamp(marker.deleted_ms)),
                owner: Some(names::owner()),
            })
        }
    }
}
