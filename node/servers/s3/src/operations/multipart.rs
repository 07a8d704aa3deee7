//! Uploads in parts: beginning one, its parts, and aborting it.
//!
//! Until an upload is completed, the checksum in its attributes holds the algorithm and the type that the object's
//! checksum is to have.

use s3s::dto::{
    AbortMultipartUploadInput, AbortMultipartUploadOutput, ChecksumAlgorithm, ChecksumType, CreateMultipartUploadInput,
    CreateMultipartUploadOutput, ETag, UploadPartInput, UploadPartOutput,
};
use s3s::{S3Error, S3Request, S3Result, s3_error};
use shoal_runtime::{ContentMd5, Part, Peer, Upload};
use shoal_types::Attributes;

use super::put;
use crate::attributes::attributes_in;
use crate::checksum::{Algorithm, Checksum, checksum_in, with_checksum};
use crate::error::OrS3;
use crate::names;
use crate::verification::{self, Body, BodyVerifier};

pub(super) async fn create_multipart_upload(
    peer: &Peer,
    request: S3Request<CreateMultipartUploadInput>,
) -> S3Result<CreateMultipartUploadOutput> {
    let (given, input) = (attributes_in!(request)?, request.input);
    let algorithm = Algorithm::wanted(input.checksum_algorithm.as_ref())?;
    let kind = input.checksum_type.as_ref().map(ChecksumType::as_str);
    let checksum = match (algorithm, kind) {
        (None, None) => None,
        (Some(algorithm @ Algorithm::Crc64Nvme), None) => Some((algorithm, ChecksumType::FULL_OBJECT)),
        (Some(algorithm), None | Some(ChecksumType::COMPOSITE)) => Some((algorithm, ChecksumType::COMPOSITE)),
        (Some(algorithm), Some(ChecksumType::FULL_OBJECT)) if algorithm.crc().is_some() => {
            Some((algorithm, ChecksumType::FULL_OBJECT))
        }
        _ => {
            return Err(s3_error!(
                InvalidRequest,
                "a checksum has an algorithm, and is COMPOSITE or a FULL_OBJECT CRC"
            ));
        }
    };
    let checksum = checksum.map(|(algorithm, kind)| Checksum { algorithm, value: kind.into() }.to_stored());
    let name = names::target(peer, &input.bucket, &input.key).await?;
    let upload = peer.begin_upload(name, Attributes { checksum, ..given }).await.or_s3()?;
    let (checksum_algorithm, checksum_type) = announced(&upload);
    Ok(CreateMultipartUploadOutput {
        bucket: Some(input.bucket),
        key: Some(input.key),
        upload_id: Some(upload.id.to_string()),
        checksum_algorithm,
        checksum_type,
        ..Default::default()
    })
}

pub(super) async fn upload_part(peer: &Peer, mut request: S3Request<UploadPartInput>) -> S3Result<UploadPartOutput> {
    let (body, input) = (put::body_of(request.input.body.take()), &request.input);
    let (md5, bytes) = (verification::content_md5(&request.headers)?, put::length(&request, input.content_length)?);
    let upload = require_upload(peer, &input.bucket, &input.key, &input.upload_id).await?;
    let wanted = algorithm_of(&upload).or(Algorithm::wanted(input.checksum_algorithm.as_ref())?);
    let verifier = BodyVerifier::of_upload(&request, bytes, checksum_in!(input), wanted)?;
    let part = store_part(peer, &upload, input.part_number, verifier, body, md5).await?;
    let answer = UploadPartOutput { e_tag: Some(ETag::Strong(part.md5().into())), ..Default::default() };
    Ok(with_checksum!(answer, Checksum::of_stored(part.checksum.as_ref()).as_ref()))
}

pub(super) async fn abort_multipart_upload(
    peer: &Peer,
    request: S3Request<AbortMultipartUploadInput>,
) -> S3Result<AbortMultipartUploadOutput> {
    let input = request.input;
    let upload = require_upload(peer, &input.bucket, &input.key, &input.upload_id).await?;
    peer.abort_upload(&upload).await.or_s3()?;
    match peer.completed_upload(&upload.name, upload.id).await.or_s3()? {
        Some(_) => Err(no_such_upload()),
        None => Ok(AbortMultipartUploadOutput::default()),
    }
}

pub(super) async fn store_part(
    peer: &Peer,
    upload: &Upload,
    number: i32,
    verifier: BodyVerifier,
    body: Body,
    md5: Option<[u8; 16]>,
) -> S3Result<Part> {
    let (number, (body, verdict)) = (u32::try_from(number).unwrap_or(0), verifier.verify(body));
    let (staged, checksum) = verdict.conclude(peer.stage_part(upload, number, ContentMd5::Kept, body).await)?;
    put::check_md5(md5, staged.manifest())?;
    peer.commit_part(staged, checksum.as_ref().map(Checksum::to_stored)).await.or_s3()
}

pub(super) async fn require_upload(peer: &Peer, bucket: &str, key: &str, id: &str) -> S3Result<Upload> {
    let name = names::target(peer, bucket, key).await?;
    let id = id.parse().map_err(|_| no_such_upload())?;
    peer.find_upload(&name, id).await.or_s3()?.ok_or_else(no_such_upload)
}

pub(super) fn no_such_upload() -> S3Error {
    s3_error!(NoSuchUpload, "this key has no such upload: it was completed or aborted, or has expired")
}

/// The algorithm of the checksum that each part must have.
pub(super) fn algorithm_of(upload: &Upload) -> Option<Algorithm> {
    Checksum::of_stored(upload.attributes.checksum.as_ref()).map(|checksum| checksum.algorithm)
}

/// The checksum that the object is to have.
pub(super) fn announced(upload: &Upload) -> (Option<ChecksumAlgorithm>, Option<ChecksumType>) {
    let checksum = upload.attributes.checksum.clone();
    checksum.map(|it| (ChecksumAlgorithm::from(it.algorithm), ChecksumType::from(it.value))).unzip()
}
