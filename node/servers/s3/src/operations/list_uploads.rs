//! `ListMultipartUploads` and `ListParts`.

use s3s::dto::{
    self, ETag, Initiator, ListMultipartUploadsInput, ListMultipartUploadsOutput, ListPartsInput, ListPartsOutput,
    MultipartUpload, StorageClass,
};
use s3s::{S3Request, S3Result, s3_error};
use shoal_runtime::{Part, Peer, Upload};
use shoal_types::{BucketName, ListQuery, UploadId};

use super::multipart;
use crate::checksum::{Checksum, with_checksum};
use crate::error::OrS3;
use crate::names;
use crate::paging::{self, Encoding};

pub(super) async fn list_parts(peer: &Peer, request: S3Request<ListPartsInput>) -> S3Result<ListPartsOutput> {
    let input = request.input;
    let upload = multipart::require_upload(peer, &input.bucket, &input.key, &input.upload_id).await?;
    let (after, size) = (input.part_number_marker.unwrap_or(0).max(0), paging::page_size(input.max_parts)?);
    let (parts, more) = peer.parts(&upload, after as u32, size).await.or_s3()?;
    let describe = |part: &Part| {
        let entry = dto::Part {
            part_number: Some(part.number as i32),
            e_tag: Some(ETag::Strong(part.md5().into())),
            size: Some(part.bytes() as i64),
            last_modified: Some(names::timestamp(part.modified_ms())),
            ..Default::default()
        };
        with_checksum!(entry, Checksum::of_stored(part.checksum.as_ref()).as_ref())
    };
    let MultipartUpload { checksum_algorithm, checksum_type, initiator, owner, storage_class, key, upload_id, .. } =
        describe_upload(&upload, Encoding::Xml);
    Ok(ListPartsOutput {
        bucket: Some(input.bucket),
        part_number_marker: Some(after),
        next_part_number_marker: Some(parts.last().map_or(after, |last| last.number as i32)),
        max_parts: Some(size as i32),
        is_truncated: Some(more && size > 0),
        parts: Some(parts.iter().map(describe).collect()),
        key,
        upload_id,
        checksum_algorithm,
        checksum_type,
        initiator,
        owner,
        storage_class,
        ..Default::default()
    })
}

pub(super) async fn list_multipart_uploads(
    peer: &Peer,
    request: S3Request<ListMultipartUploadsInput>,
) -> S3Result<ListMultipartUploadsOutput> {
    let input = request.input;
    let encoding = Encoding::parse(input.encoding_type.as_ref())?;
    let query = paging::query(input.prefix, input.delimiter, input.key_marker, input.max_uploads)?;
    let after_id =
        input.upload_id_marker.as_deref().filter(|id| !id.is_empty()).map(str::parse::<UploadId>).transpose();
    let after_id = after_id.map_err(|_| s3_error!(InvalidArgument, "upload-id-marker is not the id of an upload"))?;
    let bucket = names::require_bucket(peer, &input.bucket).await?;
    let mut page = first_uploads(peer, &bucket, &query, after_id).await?;
    let is_truncated = page.len() > query.limit as usize && query.limit > 0;
    page.truncate(query.limit as usize);

    let mut answer = ListMultipartUploadsOutput {
        bucket: Some(input.bucket),
        prefix: Some(encoding.apply(&query.prefix)),
        delimiter: encoding.apply_to(query.delimiter.as_deref()),
        key_marker: Some(encoding.apply(query.after.as_deref().unwrap_or_default())),
        upload_id_marker: Some(input.upload_id_marker.unwrap_or_default()),
        max_uploads: Some(query.limit as i32),
        is_truncated: Some(is_truncated),
        encoding_type: input.encoding_type,
        ..Default::default()
    };
    for upload in &page {
        let folder = query.common_prefix(upload.key());
        match folder {
            Some(folder) => answer.common_prefixes.get_or_insert_default().push(encoding.common_prefix(folder)),
            None => answer.uploads.get_or_insert_default().push(describe_upload(upload, encoding)),
        }
        answer.next_key_marker = Some(encoding.apply(folder.unwrap_or(upload.key())));
        answer.next_upload_id_marker = folder.is_none().then(|| upload.id.to_string());
    }
    Ok(answer)
}

/// More uploads than fill the page, if there are. Of those with a common prefix only the first is among them.
async fn first_uploads(
    peer: &Peer,
    bucket: &BucketName,
    query: &ListQuery,
    after_id: Option<UploadId>,
) -> S3Result<Vec<Upload>> {
    let (mut first, mut after) = (Vec::new(), query.after.clone().map(|key| (key, after_id)));
    let mut listed_folder = query.after.clone();
    loop {
        let (page, more) = peer.uploads(bucket, &query.prefix, after, ListQuery::LIMIT_MAX + 1).await.or_s3()?;
        after = page.last().map(|last| (last.key().to_owned(), Some(last.id)));
        for upload in page {
            match query.common_prefix(upload.key()) {
                Some(folder) if listed_folder.as_deref() >= Some(folder) => continue,
                Some(folder) => listed_folder = Some(folder.into()),
                None => {}
            }
            first.push(upload);
        }
        if !more || first.len() > query.limit as usize {
            return Ok(first);
        }
    }
}

fn describe_upload(upload: &Upload, encoding: Encoding) -> MultipartUpload {
    let ((checksum_algorithm, checksum_type), owner) = (multipart::announced(upload), names::owner());
    MultipartUpload {
        key: Some(encoding.apply(upload.key())),
        upload_id: Some(upload.id.to_string()),
        initiated: Some(names::timestamp(upload.began_ms)),
        initiator: Some(Initiator { id: owner.id.clone(), display_name: owner.display_name.clone() }),
        owner: Some(owner),
        storage_class: Some(StorageClass::from_static(StorageClass::STANDARD)),
        checksum_algorithm,
        checksum_type,
    }
}
