//! `ListObjects` and `ListObjectsV2`.

use data_encoding::BASE64URL_NOPAD;
use s3s::dto::{
    CommonPrefix, ETag, ListObjectsInput, ListObjectsOutput, ListObjectsV2Input, ListObjectsV2Output, Object,
    ObjectStorageClass,
};
use s3s::{S3Request, S3Result, s3_error};
use shoal_runtime::Peer;
use shoal_types::{ListEntry, ListPage, ListQuery};

use crate::error::OrS3;
use crate::names;
use crate::paging::{self, Encoding};

pub(super) async fn list_objects(peer: &Peer, request: S3Request<ListObjectsInput>) -> S3Result<ListObjectsOutput> {
    let input = request.input;
    let encoding = Encoding::parse(input.encoding_type.as_ref())?;
    let query = paging::query(input.prefix, input.delimiter, input.marker, input.max_keys)?;
    let page = read_page(peer, &input.bucket, &query).await?;
    let (contents, common_prefixes) = entries(&page, encoding, true);
    Ok(ListObjectsOutput {
        name: Some(input.bucket),
        prefix: Some(encoding.apply(&query.prefix)),
        delimiter: encoding.apply_to(query.delimiter.as_deref()),
        marker: Some(encoding.apply(query.after.as_deref().unwrap_or_default())),
        next_marker: encoding.apply_to(next_marker(&page)),
        max_keys: Some(query.limit as i32),
        is_truncated: Some(page.is_truncated),
        contents: Some(contents),
        common_prefixes: Some(common_prefixes),
        encoding_type: input.encoding_type,
        ..Default::default()
    })
}

/// A continuation token is the last key of its page, so every peer understands it.
pub(super) async fn list_objects_v2(
    peer: &Peer,
    request: S3Request<ListObjectsV2Input>,
) -> S3Result<ListObjectsV2Output> {
    let input = request.input;
    let encoding = Encoding::parse(input.encoding_type.as_ref())?;
    let token = input.continuation_token.as_deref().filter(|token| !token.is_empty());
    let after = token.map(key_of_token).transpose()?.or(input.start_after.clone());
    let query = paging::query(input.prefix, input.delimiter, after, input.max_keys)?;
    let page = read_page(peer, &input.bucket, &query).await?;
    let (contents, common_prefixes) = entries(&page, encoding, input.fetch_owner == Some(true));
    Ok(ListObjectsV2Output {
        name: Some(input.bucket),
        prefix: Some(encoding.apply(&query.prefix)),
        delimiter: encoding.apply_to(query.delimiter.as_deref()),
        start_after: encoding.apply_to(input.start_after.as_deref()),
        continuation_token: input.continuation_token,
        next_continuation_token: next_marker(&page).map(|key| BASE64URL_NOPAD.encode(key.as_bytes())),
        max_keys: Some(query.limit as i32),
        key_count: Some(page.entries.len() as i32),
        is_truncated: Some(page.is_truncated),
        contents: Some(contents),
        common_prefixes: Some(common_prefixes),
        encoding_type: input.encoding_type,
        ..Default::default()
    })
}

pub(super) async fn read_page(peer: &Peer, bucket: &str, query: &ListQuery) -> S3Result<ListPage> {
    let bucket = names::require_bucket(peer, bucket).await?;
    if query.limit == 0 { Ok(ListPage::default()) } else { peer.list_objects(&bucket, query).await.or_s3() }
}

fn entries(page: &ListPage, encoding: Encoding, with_owner: bool) -> (Vec<Object>, Vec<CommonPrefix>) {
    let (mut objects, mut prefixes) = (Vec::with_capacity(page.entries.len()), Vec::new());
    for entry in &page.entries {
        match entry {
            ListEntry::Prefix(prefix) => prefixes.push(encoding.common_prefix(prefix)),
            ListEntry::Object(object) => objects.push(Object {
                key: Some(encoding.apply(&object.key)),
                e_tag: Some(ETag::Strong(object.s3_etag.clone())),
                size: Some(object.bytes as i64),
                last_modified: Some(names::timestamp(object.modified_ms)),
                storage_class: Some(ObjectStorageClass::from_static(ObjectStorageClass::STANDARD)),
                owner: with_owner.then(names::owner),
                ..Default::default()
            }),
        }
    }
    (objects, prefixes)
}

fn next_marker(page: &ListPage) -> Option<&str> {
    page.entries.last().filter(|_| page.is_truncated).map(ListEntry::key)
}

fn key_of_token(token: &str) -> S3Result<String> {
    let key = BASE64URL_NOPAD.decode(token.as_bytes()).ok().and_then(|bytes| String::from_utf8(bytes).ok());
    key.ok_or_else(|| s3_error!(InvalidArgument, "the continuation token is not one of a listing"))
}
