//! `CopyObject` and `UploadPartCopy`.

use futures::{StreamExt, TryStreamExt};
use s3s::dto::{
    CopyObjectInput, CopyObjectOutput, CopyObjectResult, CopyPartResult, ETag, Range, UploadPartCopyInput,
    UploadPartCopyOutput,
};
use s3s::{S3Request, S3Result, s3_error};
use shoal_runtime::Peer;
use shoal_types::{Attributes, StoredObject};

use super::multipart;
use crate::attributes::attributes_in;
use crate::checksum::{Algorithm, Checksum, with_checksum};
use crate::conditions::{self, ReadConditions, WriteConditions};
use crate::error::{OrS3, to_s3};
use crate::verification::BodyVerifier;
use crate::{copy_source, header, history, names};

/// The source of either request, if its conditions hold.
macro_rules! source_of {
    ($peer:expr, $request:expr) => {{
        let source = copy_source::require($peer, &$request.input.copy_source, &$request.extensions).await?;
        let conditions = ReadConditions {
            if_match: &$request.input.copy_source_if_match,
            if_none_match: &$request.input.copy_source_if_none_match,
            if_modified_since: &$request.input.copy_source_if_modified_since,
            if_unmodified_since: &$request.input.copy_source_if_unmodified_since,
        };
        if !conditions.is_modified(&source)? {
            return Err(conditions::failed());
        }
        source
    }};
}

/// No data moves, unless the client wants a checksum that the source does not have.
pub(super) async fn copy_object(peer: &Peer, request: S3Request<CopyObjectInput>) -> S3Result<CopyObjectOutput> {
    let input = &request.input;
    let name = names::target(peer, &input.bucket, &input.key).await?;
    let source = source_of!(peer, request);
    let replaces_metadata = replaces(input.metadata_directive.as_ref().map(|it| it.as_str()))?;
    let replaces_tags = replaces(input.tagging_directive.as_ref().map(|it| it.as_str()))?;
    let wanted = Algorithm::wanted(input.checksum_algorithm.as_ref())?;
    let is_change = replaces_metadata || replaces_tags || wanted.is_some() || input.storage_class.is_some();
    if !is_change && source.name == name && peer.find_object(&name).await.or_s3()?.as_ref() == Some(&source) {
        return Err(s3_error!(InvalidRequest, "a copy onto itself must change something: replace its metadata"));
    }
    let checksum = checksum_of(peer, &source, wanted).await?;
    let (given, kept) = (attributes_in!(request)?, &source.attributes);
    let attributes = Attributes {
        tags: (if replaces_tags { &given } else { kept }).tags.clone(),
        checksum: checksum.as_ref().map(Checksum::to_stored),
        ..(if replaces_metadata { &given } else { kept }).clone()
    };

    // s3s does not know these two on a copy.
    let [if_match, if_none_match] = ["if-match", "if-none-match"].map(|name| {
        let parsed = header::text(&request.headers, name).map(str::parse).transpose();
        parsed.map_err(|_| s3_error!(InvalidArgument, "{name} is not an ETag in quotes, or *"))
    });
    let conditions = WriteConditions { if_match: if_match?, if_none_match: if_none_match? };
    let condition = conditions.resolve(peer, &name).await?;
    let copied = peer.copy_object(&source, name, Some(attributes), &condition).await;
    let copy = copied.map_err(|error| conditions::refusal(&condition, error))?;
    let result = CopyObjectResult {
        e_tag: Some(names::etag(&copy)),
        last_modified: Some(names::timestamp(copy.manifest.modified_ms)),
        checksum_type: checksum.as_ref().map(Checksum::kind),
        ..Default::default()
    };
    Ok(CopyObjectOutput {
        copy_object_result: Some(with_checksum!(result, checksum.as_ref())),
        copy_source_version_id: history::version_id(peer, &source).await,
        version_id: history::version_id(peer, &copy).await,
        ..Default::default()
    })
}

/// The bytes are read and stored as a part, since its ETag is their MD5.
pub(super) async fn upload_part_copy(
    peer: &Peer,
    request: S3Request<UploadPartCopyInput>,
) -> S3Result<UploadPartCopyOutput> {
    let input = &request.input;
    let upload = multipart::require_upload(peer, &input.bucket, &input.key, &input.upload_id).await?;
    let source = source_of!(peer, request);
    let range =
        input.copy_source_range.as_deref().map(|range| parse_range(range, source.manifest.bytes)).transpose()?;
    let body = peer.read_object(&source, range).or_s3()?.map_err(to_s3).boxed();
    let verifier = BodyVerifier::of_copy(multipart::algorithm_of(&upload));
    let part = multipart::store_part(peer, &upload, input.part_number, verifier, body, None).await?;
    let result = CopyPartResult {
        e_tag: Some(ETag::Strong(part.md5().into())),
        last_modified: Some(names::timestamp(part.modified_ms())),
        ..Default::default()
    };
    let result = with_checksum!(result, Checksum::of_stored(part.checksum.as_ref()).as_ref());
    Ok(UploadPartCopyOutput {
        copy_part_result: Some(result),
        copy_source_version_id: history::version_id(peer, &source).await,
        ..Default::default()
    })
}

fn replaces(directive: Option<&str>) -> S3Result<bool> {
    match directive {
        None | Some("COPY") => Ok(false),
        Some("REPLACE") => Ok(true),
        Some(other) => Err(s3_error!(InvalidArgument, "a directive is COPY or REPLACE, not {other:?}")),
    }
}

/// The checksum that an object has, or else the wanted one from its bytes.
async fn checksum_of(peer: &Peer, object: &StoredObject, wanted: Option<Algorithm>) -> S3Result<Option<Checksum>> {
    let stored = Checksum::of_stored(object.attributes.checksum.as_ref());
    let Some(wanted) = wanted.filter(|_| stored.as_ref().map(|it| it.algorithm) != wanted) else { return Ok(stored) };
    let (mut hasher, mut body) = (wanted.hasher(), peer.read_object(object, None).or_s3()?);
    while let Some(bytes) = body.try_next().await.or_s3()? {
        hasher.update(&bytes);
    }
    Ok(Some(hasher.finish()))
}

/// The offset and the length. Unlike that of a read, the range must lie within the object.
fn parse_range(text: &str, bytes: u64) -> S3Result<(u64, u64)> {
    match Range::parse(text) {
        Ok(Range::Int { first, last: Some(last) }) if last < bytes => Ok((first, last - first + 1)),
        Ok(Range::Int { last: Some(_), .. }) => Err(s3_error!(InvalidRange, "the source has only {bytes} bytes")),
        _ => Err(s3_error!(InvalidArgument, "x-amz-copy-source-range is bytes=FIRST-LAST, not {text:?}")),
    }
}
