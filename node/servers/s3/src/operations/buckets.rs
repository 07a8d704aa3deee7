//! Making, finding and deleting buckets, and their versioning.

use s3s::dto::{
    Bucket, BucketVersioningStatus, CreateBucketInput, CreateBucketOutput, DeleteBucketInput, DeleteBucketOutput,
    GetBucketVersioningInput, GetBucketVersioningOutput, HeadBucketInput, HeadBucketOutput, ListBucketsInput,
    ListBucketsOutput, PutBucketVersioningInput, PutBucketVersioningOutput,
};
use s3s::{S3Request, S3Result, s3_error};
use shoal_runtime::{BucketRemoval, Peer};
use shoal_types::BucketChange;

use crate::error::OrS3;
use crate::{history, names};

/// The history of a bucket whose versioning S3 has enabled: `--history 36500d`.
const FOR_EVER_S: u64 = 36_500 * 24 * 3600;

pub(super) async fn list_buckets(peer: &Peer, request: S3Request<ListBucketsInput>) -> S3Result<ListBucketsOutput> {
    let input = request.input;
    let size = input.max_buckets.map_or(Some(usize::MAX), |size| usize::try_from(size).ok()).filter(|size| *size > 0);
    let size = size.ok_or_else(|| s3_error!(InvalidArgument, "max-buckets is 1 or more"))?;
    let (prefix, after) = (input.prefix.as_deref().unwrap_or_default(), input.continuation_token.as_deref());
    let mut all = peer.all_buckets().await.or_s3()?;
    all.retain(|(name, _)| name.as_str().starts_with(prefix) && after < Some(name.as_str()));
    let page = all.iter().take(size).map(|(name, created_ms)| Bucket {
        name: Some(name.to_string()),
        creation_date: Some(names::timestamp(*created_ms)),
        ..Bucket::default()
    });
    Ok(ListBucketsOutput {
        buckets: Some(page.collect()),
        continuation_token: (all.len() > size).then(|| all[size - 1].0.to_string()),
        owner: Some(names::owner()),
        prefix: input.prefix.as_deref().map(names::xml_text),
    })
}

/// It succeeds for a bucket that exists, as in Amazon's first region. Clients call it before they upload.
pub(super) async fn create_bucket(peer: &Peer, request: S3Request<CreateBucketInput>) -> S3Result<CreateBucketOutput> {
    let bucket = names::bucket_name(&request.input.bucket)?;
    peer.create_bucket(&bucket).await.or_s3()?;
    Ok(CreateBucketOutput { location: Some(format!("/{bucket}")), bucket_arn: None })
}

pub(super) async fn head_bucket(peer: &Peer, request: S3Request<HeadBucketInput>) -> S3Result<HeadBucketOutput> {
    let bucket = names::bucket_name(&request.input.bucket)?;
    peer.find_bucket(&bucket).await.or_s3()?.ok_or_else(|| names::no_such_bucket(&bucket))?;
    // The mesh is in every region.
    let region = request.region.as_ref().map_or("us-east-1", |region| region.as_str());
    Ok(HeadBucketOutput { bucket_region: Some(region.into()), ..Default::default() })
}

/// The versioning of a bucket ends with it, if the key may change that.
pub(super) async fn delete_bucket(peer: &Peer, request: S3Request<DeleteBucketInput>) -> S3Result<DeleteBucketOutput> {
    let bucket = names::bucket_name(&request.input.bucket)?;
    let has_history = history::is_kept(peer, &bucket).await?;
    if has_history && !peer.versions_and_markers(&bucket, "", None, 1).await.or_s3()?.0.is_empty() {
        return Err(s3_error!(
            BucketNotEmpty,
            "'{bucket}' has old versions or delete markers; see them with: \
             aws s3api list-object-versions --bucket {bucket}"
        ));
    }
    // Rules of expiry may be set before their bucket exists, and a refusal must leave them.
    peer.find_bucket(&bucket).await.or_s3()?.ok_or_else(|| names::no_such_bucket(&bucket))?;
    match peer.remove_bucket(&bucket).await.or_s3()? {
        BucketRemoval::Removed => {
            if has_history && peer.caller().check_admin("change the versioning of a bucket").is_ok() {
                let change = BucketChange { history_s: Some(0), ..BucketChange::default() };
                peer.change_bucket(bucket, change).await.or_s3()?;
            }
            Ok(DeleteBucketOutput::default())
        }
        BucketRemoval::Absent => Err(names::no_such_bucket(&bucket)),
        BucketRemoval::NotEmpty => Err(s3_error!(BucketNotEmpty, "'{bucket}' has objects; delete them first")),
    }
}

pub(super) async fn get_bucket_versioning(
    peer: &Peer,
    request: S3Request<GetBucketVersioningInput>,
) -> S3Result<GetBucketVersioningOutput> {
    let bucket = names::require_bucket(peer, &request.input.bucket).await?;
    let is_kept = history::is_kept(peer, &bucket).await?;
    let status = is_kept.then(|| BucketVersioningStatus::from_static(BucketVersioningStatus::ENABLED));
    Ok(GetBucketVersioningOutput { status, mfa_delete: None })
}

/// S3 keeps the old versions of a suspended bucket. Shoal would let them expire, so that is refused.
pub(super) async fn put_bucket_versioning(
    peer: &Peer,
    request: S3Request<PutBucketVersioningInput>,
) -> S3Result<PutBucketVersioningOutput> {
    let PutBucketVersioningInput { bucket, versioning_configuration: wanted, .. } = request.input;
    peer.caller().check_admin("change the versioning of a bucket").or_s3()?;
    if wanted.mfa_delete.is_some_and(|it| it.as_str() != "Disabled") {
        return Err(s3_error!(NotImplemented, "Shoal has no multi-factor authentication"));
    }
    let bucket = names::require_bucket(peer, &bucket).await?;
    let is_kept = history::is_kept(peer, &bucket).await?;
    match (wanted.status.as_ref().map(BucketVersioningStatus::as_str), is_kept) {
        (Some(BucketVersioningStatus::ENABLED), true) | (Some(BucketVersioningStatus::SUSPENDED), false) => {}
        (Some(BucketVersioningStatus::ENABLED), false) => {
            let change = BucketChange { history_s: Some(FOR_EVER_S), ..BucketChange::default() };
            peer.change_bucket(bucket, change).await.or_s3()?;
        }
        (Some(BucketVersioningStatus::SUSPENDED), true) => {
            return Err(s3_error!(
                NotImplemented,
                "versioning cannot be suspended; this ends it and drops the old versions: \
                 shoal bucket set {bucket} --history none"
            ));
        }
        _ => return Err(s3_error!(MalformedXML, "the status of versioning is Enabled or Suspended")),
    }
    Ok(PutBucketVersioningOutput::default())
}
