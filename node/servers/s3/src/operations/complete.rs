//! `CompleteMultipartUpload`.

use std::collections::BTreeMap;

use futures::FutureExt;
use s3s::dto::{ChecksumType, CompleteMultipartUploadInput, CompleteMultipartUploadOutput, CompletedPart};
use s3s::{S3Request, S3Result, s3_error};
use shoal_runtime::{Part, Peer, Upload};
use shoal_types::{Attributes, Error, StoredObject, UploadId};

use super::{multipart, put};
use crate::checksum::{Checksum, checksum_in, with_checksum};
use crate::conditions::{self, WriteConditions};
use crate::error::OrS3;
use crate::limits::{OBJECT_BYTES_MAX, PART_BYTES_MIN, SILENCE_MAX};
use crate::paging::Encoding;
use crate::{history, names};

pub(super) async fn complete_multipart_upload(
    peer: &Peer,
    request: S3Request<CompleteMultipartUploadInput>,
) -> S3Result<CompleteMultipartUploadOutput> {
    let input = request.input;
    let name = names::target(peer, &input.bucket, &input.key).await?;
    let id: UploadId = input.upload_id.parse().map_err(|_| multipart::no_such_upload())?;
    let upload = peer.find_upload(&name, id).await.or_s3()?;
    // A client that has missed the answer asks again.
    if let Some(object) = peer.completed_upload(&name, id).await.or_s3()? {
        return Ok(answer(peer, &object).await);
    }
    let upload = upload.ok_or_else(multipart::no_such_upload)?;
    let listed = input.multipart_upload.as_ref().and_then(|it| it.parts.as_deref()).unwrap_or_default();
    let stored = match peer.parts(&upload, 0, Part::NUMBER_MAX).await {
        Err(Error::NoQuorum { .. }) => peer.find_parts(&upload, numbers_of(listed)).await.or_s3()?,
        all => all.or_s3()?.0,
    };
    let parts = select_parts(listed, stored)?;
    check_sizes(&parts, input.mpu_object_size)?;
    let checksum = checksum_of(&upload, &parts, &input)?;
    let given = Attributes { checksum: checksum.as_ref().map(Checksum::to_stored), ..upload.attributes.clone() };
    let conditions = WriteConditions { if_match: input.if_match, if_none_match: input.if_none_match };
    let condition = conditions.check_now(peer, &name).await?;

    let peer = peer.clone();
    let mut completion = async move {
        match peer.complete_upload(&upload, parts, given, condition.clone()).await {
            Ok(object) => Ok(answer(&peer, &object).await),
            Err(Error::NotFound { .. }) => Err(multipart::no_such_upload()),
            Err(error) => Err(conditions::refusal(&condition, error)),
        }
    }
    .boxed();
    // Once s3s sends spaces the status is 200, and an error can only stand in the body.
    let early = tokio::time::timeout(SILENCE_MAX, &mut completion).await;
    early.unwrap_or_else(|_| Ok(CompleteMultipartUploadOutput { future: Some(completion), ..Default::default() }))
}

fn numbers_of(listed: &[CompletedPart]) -> Vec<u32> {
    listed.iter().filter_map(|part| part.part_number?.try_into().ok()).take(Part::NUMBER_MAX as usize).collect()
}

/// The stored parts that the client lists.
fn select_parts(listed: &[CompletedPart], stored: Vec<Part>) -> S3Result<Vec<Part>> {
    if listed.is_empty() {
        return Err(s3_error!(MalformedXML, "an upload is completed with a list of one or more parts"));
    }
    if !listed.is_sorted_by(|one, next| one.part_number < next.part_number) {
        return Err(s3_error!(InvalidPartOrder, "list each part once, in the order of their numbers"));
    }
    let mut stored: BTreeMap<_, _> = stored.into_iter().map(|part| (part.number as i32, part)).collect();
    let select = |wanted: &CompletedPart| {
        let number = wanted.part_number.unwrap_or(0);
        let is_it = |part: &Part| {
            wanted.e_tag.as_ref().is_some_and(|etag| etag.value() == part.md5())
                && checksum_in!(wanted).is_none_or(|claimed| Some(claimed.to_stored()) == part.checksum)
        };
        let absent = || s3_error!(InvalidPart, "the upload has no part {number} with that ETag and checksum");
        stored.remove(&number).filter(is_it).ok_or_else(absent)
    };
    listed.iter().map(select).collect()
}

fn check_sizes(parts: &[Part], expected: Option<i64>) -> S3Result<()> {
    if let Some(short) = parts.iter().rev().skip(1).find(|part| part.bytes() < PART_BYTES_MIN) {
        let (number, bytes, mib) = (short.number, short.bytes(), PART_BYTES_MIN >> 20);
        return Err(s3_error!(
            EntityTooSmall,
            "part {number} has {bytes} bytes; all but the last have {mib} MiB or more"
        ));
    }
    let bytes: u64 = parts.iter().map(Part::bytes).sum();
    if expected.is_some_and(|expected| u64::try_from(expected) != Ok(bytes)) {
        return Err(s3_error!(InvalidRequest, "the parts have {bytes} bytes, which x-amz-mp-object-size does not say"));
    }
    if bytes > OBJECT_BYTES_MAX { Err(put::too_large()) } else { Ok(()) }
}

/// The checksum of the object from those of its parts, if one was announced at the beginning or is claimed now.
fn checksum_of(upload: &Upload, parts: &[Part], input: &CompleteMultipartUploadInput) -> S3Result<Option<Checksum>> {
    let claimed = checksum_in!(input);
    let Some(algorithm) = multipart::algorithm_of(upload).or(claimed.as_ref().map(|it| it.algorithm)) else {
        return Ok(None);
    };
    let of_part = |part: &Part| {
        let checksum = Checksum::of_stored(part.checksum.as_ref()).filter(|it| it.algorithm == algorithm);
        let missing = || s3_error!(InvalidRequest, "part {} has no {}", part.number, algorithm.name());
        checksum.map(|checksum| (checksum, part.bytes())).ok_or_else(missing)
    };
    let of_parts = parts.iter().map(of_part).collect::<S3Result<Vec<_>>>()?;
    let kind = multipart::announced(upload).1.or(input.checksum_type.clone()).or(claimed.as_ref().map(Checksum::kind));
    let is_full = kind.is_some_and(|kind| kind.as_str() == ChecksumType::FULL_OBJECT);
    let full = if is_full { Checksum::of_full_object(algorithm, &of_parts) } else { None };
    let checksum = full.unwrap_or_else(|| Checksum::composite(algorithm, &of_parts));
    if let Some(claimed) = claimed {
        checksum.verify(&claimed)?;
    }
    Ok(Some(checksum))
}

async fn answer(peer: &Peer, object: &StoredObject) -> CompleteMultipartUploadOutput {
    let version_id = history::version_id(peer, object).await;
    let checksum = Checksum::of_stored(object.attributes.checksum.as_ref());
    let answer = CompleteMultipartUploadOutput {
        location: Some(format!("/{}/{}", object.name.bucket(), Encoding::Url.apply(object.key()))),
        bucket: Some(object.name.bucket().into()),
        key: Some(object.key().into()),
        e_tag: Some(names::etag(object)),
        checksum_type: checksum.as_ref().map(Checksum::kind),
        version_id,
        ..Default::default()
    };
    with_checksum!(answer, checksum.as_ref())
}
