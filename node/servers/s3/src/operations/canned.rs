//! Answers that are the same for every bucket. Clients ask them on their way to something else.

use s3s::dto::*;
use s3s::{S3Request, S3Result, s3_error};
use shoal_runtime::Peer;

use crate::names;

/// Operations that read a configuration which no bucket has, and the code that says so.
macro_rules! absent {
    ($($name:ident($input:ty) -> $output:ty = $code:ident;)*) => {
        $(pub(super) async fn $name(peer: &Peer, request: S3Request<$input>) -> S3Result<$output> {
            names::require_bucket(peer, &request.input.bucket).await?;
            Err(s3_error!($code, "the buckets of Shoal have no such configuration"))
        })*
    };
}

absent! {
    get_bucket_policy(GetBucketPolicyInput) -> GetBucketPolicyOutput = NoSuchBucketPolicy;
    get_bucket_tagging(GetBucketTaggingInput) -> GetBucketTaggingOutput = NoSuchTagSet;
    get_bucket_encryption(GetBucketEncryptionInput) -> GetBucketEncryptionOutput
        = ServerSideEncryptionConfigurationNotFoundError;
    get_object_lock_configuration(GetObjectLockConfigurationInput) -> GetObjectLockConfigurationOutput
        = ObjectLockConfigurationNotFoundError;
}

/// No constraint stands for `us-east-1`. A signature for any other region is as good.
pub(super) async fn get_bucket_location(
    peer: &Peer,
    request: S3Request<GetBucketLocationInput>,
) -> S3Result<GetBucketLocationOutput> {
    names::require_bucket(peer, &request.input.bucket).await?;
    Ok(GetBucketLocationOutput::default())
}

pub(super) async fn get_bucket_acl(peer: &Peer, request: S3Request<GetBucketAclInput>) -> S3Result<GetBucketAclOutput> {
    names::require_bucket(peer, &request.input.bucket).await?;
    Ok(GetBucketAclOutput { grants: Some(private()), owner: Some(names::owner()) })
}

pub(super) async fn get_object_acl(peer: &Peer, request: S3Request<GetObjectAclInput>) -> S3Result<GetObjectAclOutput> {
    let input = request.input;
    names::require_object(peer, &input.bucket, &input.key, input.version_id.as_deref()).await?;
    Ok(GetObjectAclOutput { grants: Some(private()), owner: Some(names::owner()), ..Default::default() })
}

pub(super) async fn put_bucket_acl(peer: &Peer, request: S3Request<PutBucketAclInput>) -> S3Result<PutBucketAclOutput> {
    names::require_bucket(peer, &request.input.bucket).await?;
    check_private(request.input.access_control_policy)?;
    Ok(PutBucketAclOutput::default())
}

pub(super) async fn put_object_acl(peer: &Peer, request: S3Request<PutObjectAclInput>) -> S3Result<PutObjectAclOutput> {
    let input = request.input;
    names::require_object(peer, &input.bucket, &input.key, input.version_id.as_deref()).await?;
    check_private(input.access_control_policy)?;
    Ok(PutObjectAclOutput::default())
}

/// The only ACL there is.
fn private() -> Vec<Grant> {
    let Owner { id, display_name } = names::owner();
    let type_ = Type::from_static(Type::CANONICAL_USER);
    let grantee = Grantee { id, display_name, type_, email_address: None, uri: None };
    vec![Grant { grantee: Some(grantee), permission: Some(Permission::from_static(Permission::FULL_CONTROL)) }]
}

/// Clients write back the ACL that they have read. Other ACLs in headers were refused before.
fn check_private(policy: Option<AccessControlPolicy>) -> S3Result<()> {
    if policy.is_none_or(|policy| policy.grants == Some(private())) {
        return Ok(());
    }
    Err(s3_error!(NotImplemented, "Shoal has no ACLs: make a key with 'shoal key new', or sign a link"))
}
