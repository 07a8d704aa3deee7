//! `PutObject`, also from a browser's form.

use data_encoding::HEXLOWER;
use futures::stream;
use futures::stream::StreamExt;
use http::Method;
use s3s::dto::{PutObjectInput, PutObjectOutput, StreamingBlob};
use s3s::{S3Request, S3Result, s3_error};
use shoal_runtime::{ContentMd5, ContentOptions, Peer};
use shoal_types::{Attributes, Manifest};

use crate::attributes::attributes_in;
use crate::checksum::{Algorithm, Checksum, checksum_in, with_checksum};
use crate::conditions::{self, WriteConditions};
use crate::limits::OBJECT_BYTES_MAX;
use crate::verification::{self, Body, BodyVerifier};
use crate::{header, history, names, unsupported};

pub(super) async fn put_object(peer: &Peer, mut request: S3Request<PutObjectInput>) -> S3Result<PutObjectOutput> {
    let (body, input) = (body_of(request.input.body.take()), &request.input);
    let md5 = if request.method == Method::POST {
        check_form(input)?;
        input.content_md5.as_deref().map(|md5| verification::parse_md5(md5.as_bytes())).transpose()?
    } else {
        verification::content_md5(&request.headers)?
    };
    let given = attributes_in!(request)?;
    let (bytes, wanted) =
        (length(&request, input.content_length)?, Algorithm::wanted(input.checksum_algorithm.as_ref())?);
    let (body, verdict) = BodyVerifier::of_upload(&request, bytes, checksum_in!(input), wanted)?.verify(body);
    let name = names::target(peer, &input.bucket, &input.key).await?;
    let conditions = WriteConditions { if_match: input.if_match.clone(), if_none_match: input.if_none_match.clone() };
    let condition = conditions.resolve(peer, &name).await?;

    let (staged, checksum) = verdict.conclude(
        peer.stage(name, ContentOptions { format: None, md5: ContentMd5::Kept, reading: None }, body).await,
    )?;
    check_md5(md5, staged.manifest())?;
    let given = Attributes { checksum: checksum.as_ref().map(Checksum::to_stored), ..given };
    let object =
        peer.commit(staged, given, &condition).await.map_err(|error| conditions::refusal(&condition, error))?;
    let answer = PutObjectOutput {
        version_id: history::version_id(peer, &object).await,
        e_tag: Some(names::etag(&object)),
        checksum_type: checksum.as_ref().map(Checksum::kind),
        ..Default::default()
    };
    Ok(with_checksum!(answer, checksum.as_ref()))
}

pub(super) fn body_of(blob: Option<StreamingBlob>) -> Body {
    blob.map_or_else(|| stream::empty().boxed(), verification::from_client)
}

/// The length that a body is to have once its chunks are decoded.
pub(super) fn length<T>(request: &S3Request<T>, content_length: Option<i64>) -> S3Result<Option<u64>> {
    let decoded = header::text(&request.headers, "x-amz-decoded-content-length").and_then(|bytes| bytes.parse().ok());
    match decoded.or(content_length.and_then(|bytes| u64::try_from(bytes).ok())) {
        Some(bytes) if bytes > OBJECT_BYTES_MAX => Err(too_large()),
        bytes => Ok(bytes),
    }
}

pub(super) fn too_large() -> s3s::S3Error {
    s3_error!(EntityTooLarge, "an object has at most {} GiB: put several under one prefix", OBJECT_BYTES_MAX >> 30)
}

pub(super) fn check_md5(claimed: Option<[u8; 16]>, stored: &Manifest) -> S3Result<()> {
    match claimed {
        Some(md5) if stored.md5 != Some(HEXLOWER.encode(&md5)) => Err(verification::wrong_md5()),
        _ => Ok(()),
    }
}

/// A form has in its fields what other requests have in headers.
fn check_form(input: &PutObjectInput) -> S3Result<()> {
    let fields = [
        ("x-amz-acl", input.acl.as_ref().map(|it| it.as_str())),
        ("x-amz-storage-class", input.storage_class.as_ref().map(|it| it.as_str())),
        ("x-amz-server-side-encryption", input.server_side_encryption.as_ref().map(|it| it.as_str())),
        ("x-amz-server-side-encryption-customer-algorithm", input.sse_customer_algorithm.as_deref()),
        ("x-amz-object-lock-mode", input.object_lock_mode.as_ref().map(|it| it.as_str())),
        ("x-amz-object-lock-legal-hold", input.object_lock_legal_hold_status.as_ref().map(|it| it.as_str())),
        ("x-amz-website-redirect-location", input.website_redirect_location.as_deref()),
    ];
    for (name, value) in fields {
        unsupported::check_option(name, value.unwrap_or_default())?;
    }
    if input.key.contains("${filename}") || input.tagging.is_some() {
        return Err(s3_error!(NotImplemented, "a form names its key in full, without ${{filename}}, and has no tags"));
    }
    Ok(())
}
