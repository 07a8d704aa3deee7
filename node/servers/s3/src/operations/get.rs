//! `GetObject`, `HeadObject` and `GetObjectAttributes`.

use std::ops::Range;

use futures::{StreamExt, stream};
use http::{HeaderMap, HeaderValue};
use s3s::dto::{
    self, GetObjectAttributesInput, GetObjectAttributesOutput, GetObjectAttributesParts, GetObjectInput,
    GetObjectOutput, HeadObjectInput, HeadObjectOutput, ObjectAttributes, ObjectPart, StorageClass, StreamingBlob,
};
use s3s::{S3Error, S3Request, S3Result, s3_error};
use shoal_runtime::Peer;
use shoal_types::StoredObject;

use crate::attributes::http_date;
use crate::checksum::{Checksum, with_checksum};
use crate::conditions::ReadConditions;
use crate::error::OrS3;
use crate::{dates, header, history, names, paging};

/// What `GetObject` and `HeadObject` share. Gives the object, the wanted range, and the answer without a body.
macro_rules! look_up {
    ($peer:expr, $request:expr, $output:ident) => {{
        let input = &$request.input;
        let object = names::require_object($peer, &input.bucket, &input.key, input.version_id.as_deref()).await?;
        let conditions = ReadConditions {
            if_match: &input.if_match,
            if_none_match: &input.if_none_match,
            if_modified_since: &input.if_modified_since,
            if_unmodified_since: &input.if_unmodified_since,
        };
        if !conditions.is_modified(&object)? {
            return Err(not_modified(&object));
        }
        let range = wanted_range(&object, input.range, input.part_number, &$request.headers)?;
        let (attributes, bytes) = (&object.attributes, object.manifest.bytes);
        let wants_checksum =
            input.checksum_mode.is_some() || header::parameter(&$request.uri, "x-amz-checksum-mode").is_some();
        // A client would hold a part against the checksum of the whole.
        let checksum = Checksum::of_stored(attributes.checksum.as_ref()).filter(|_| wants_checksum && range.is_none());
        let header =
            |name: &str, overridden: &Option<String>| overridden.as_ref().or(attributes.headers.get(name)).cloned();
        let expires = || $request.extensions.get::<dates::GivenExpires>().map(|given| given.0.clone());
        let answer = $output {
            accept_ranges: Some("bytes".into()),
            content_length: Some(range.as_ref().map_or(bytes, |range| range.end - range.start) as i64),
            content_range: range.as_ref().map(|range| format!("bytes {}-{}/{bytes}", range.start, range.end - 1)),
            e_tag: Some(names::etag(&object)),
            last_modified: Some(names::timestamp(object.manifest.modified_ms)),
            cache_control: header("cache-control", &input.response_cache_control),
            content_disposition: header("content-disposition", &input.response_content_disposition),
            content_encoding: header("content-encoding", &input.response_content_encoding),
            content_language: header("content-language", &input.response_content_language),
            content_type: header("content-type", &input.response_content_type).or(Some(ANY_TYPE.into())),
            expires: header("expires", &input.response_expires.as_ref().map(http_date).or_else(expires)),
            metadata: Some(attributes.user.clone().into_iter().collect()),
            parts_count: input.part_number.and(count(attributes.part_bytes.len())),
            checksum_type: checksum.as_ref().map(Checksum::kind),
            version_id: history::version_id($peer, &object).await,
            ..Default::default()
        };
        (object, range, with_checksum!(answer, checksum.as_ref()))
    }};
}

/// The type of an object that was put without one.
const ANY_TYPE: &str = "application/octet-stream";

pub(super) async fn get_object(peer: &Peer, request: S3Request<GetObjectInput>) -> S3Result<GetObjectOutput> {
    let (object, range, answer) = look_up!(peer, request, GetObjectOutput);
    let mut rest = peer.read_object(&object, range.map(|range| (range.start, range.end - range.start))).or_s3()?.fuse();
    // While the status is not sent, a failure can still be told as one.
    let first = rest.next().await.transpose().or_s3()?;
    let body = axum::body::Body::from_stream(stream::iter(first.map(Ok)).chain(rest));
    let body = Some(StreamingBlob::from(s3s::Body::http_body_unsync(body)));
    Ok(GetObjectOutput { body, tag_count: count(object.attributes.tags.len()), ..answer })
}

pub(super) async fn head_object(peer: &Peer, request: S3Request<HeadObjectInput>) -> S3Result<HeadObjectOutput> {
    let (_, _, answer) = look_up!(peer, request, HeadObjectOutput);
    Ok(answer)
}

pub(super) async fn get_object_attributes(
    peer: &Peer,
    request: S3Request<GetObjectAttributesInput>,
) -> S3Result<GetObjectAttributesOutput> {
    let input = request.input;
    let object = names::require_object(peer, &input.bucket, &input.key, input.version_id.as_deref()).await?;
    let version_id = history::version_id(peer, &object).await;
    let wants =
        |name: &str| input.object_attributes.iter().flat_map(|it| it.as_str().split(',')).any(|it| it.trim() == name);
    let (after, size) = (input.part_number_marker.unwrap_or(0), paging::page_size(input.max_parts)? as usize);
    let part = |(part_number, bytes): (i32, &u64)| ObjectPart {
        part_number: Some(part_number),
        size: Some(*bytes as i64),
        ..Default::default()
    };
    let mut rest = (1..).zip(&object.attributes.part_bytes).filter(|(number, _)| *number > after);
    let page: Vec<_> = rest.by_ref().take(size).map(part).collect();
    let parts = GetObjectAttributesParts {
        total_parts_count: count(object.attributes.part_bytes.len()),
        is_truncated: Some(rest.next().is_some()),
        max_parts: Some(size as i32),
        part_number_marker: Some(after),
        next_part_number_marker: page.last().and_then(|last| last.part_number),
        parts: Some(page),
    };
    let checksum =
        Checksum::of_stored(object.attributes.checksum.as_ref()).filter(|_| wants(ObjectAttributes::CHECKSUM));
    Ok(GetObjectAttributesOutput {
        checksum: checksum.map(|checksum| Checksum::fields(Some(&checksum))),
        e_tag: wants(ObjectAttributes::ETAG).then(|| names::etag(&object)),
        last_modified: Some(names::timestamp(object.manifest.modified_ms)),
        object_parts: Some(parts).filter(|it| wants(ObjectAttributes::OBJECT_PARTS) && it.total_parts_count.is_some()),
        object_size: wants(ObjectAttributes::OBJECT_SIZE).then_some(object.manifest.bytes as i64),
        storage_class: wants(ObjectAttributes::STORAGE_CLASS)
            .then(|| StorageClass::from_static(StorageClass::STANDARD)),
        version_id,
        ..Default::default()
    })
}

/// The bytes that a request wants, which are never none. `None` is the whole object.
fn wanted_range(
    object: &StoredObject,
    range: Option<dto::Range>,
    part: Option<i32>,
    headers: &HeaderMap,
) -> S3Result<Option<Range<u64>>> {
    let bytes = object.manifest.bytes;
    let range = match (range, part) {
        (None, None) => return Ok(None),
        (None, Some(1)) if object.attributes.part_bytes.len() <= 1 => return Ok(None),
        (Some(_), Some(_)) => return Err(s3_error!(InvalidRequest, "ask for a range or for a part, not for both")),
        (Some(_), None) if header::text(headers, "if-range").is_some_and(|had| !is_still(object, had)) => {
            return Ok(None);
        }
        (Some(range), None) => range.check(bytes).ok(),
        (None, Some(number)) => {
            let parts = &object.attributes.part_bytes;
            let before = usize::try_from(number).ok().and_then(|it| it.checked_sub(1)).filter(|it| *it < parts.len());
            let before = before.ok_or_else(|| s3_error!(InvalidPart, "the object has no part {number}"))?;
            let start: u64 = parts[..before].iter().sum();
            Some(start..start + parts[before])
        }
    };
    let outside = || s3_error!(InvalidRange, "the object has {bytes} bytes, and none of them is in that range");
    range.filter(|range| !range.is_empty()).ok_or_else(outside).map(Some)
}

/// Whether the object still has the ETag or the time in `If-Range`.
fn is_still(object: &StoredObject, had: &str) -> bool {
    had.trim_matches('"') == object.s3_etag() || had == http_date(&names::timestamp(object.manifest.modified_ms))
}

fn not_modified(object: &StoredObject) -> S3Error {
    let mut headers = HeaderMap::new();
    let modified = http_date(&names::timestamp(object.manifest.modified_ms));
    for (name, value) in [("etag", format!("\"{}\"", object.s3_etag())), ("last-modified", modified)] {
        if let Ok(value) = HeaderValue::try_from(value) {
            headers.insert(name, value);
        }
    }
    let mut error = s3_error!(NotModified);
    error.set_headers(headers);
    error
}

/// S3 leaves out a count of 0.
fn count(items: usize) -> Option<i32> {
    i32::try_from(items).ok().filter(|count| *count > 0)
}
