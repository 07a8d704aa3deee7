//! The operations of S3 that Shoal has. s3s answers all others with `NotImplemented`.

mod bucket_cors;
mod buckets;
mod canned;
mod complete;
mod copy;
mod delete;
mod get;
mod lifecycle;
mod list;
mod list_uploads;
mod list_versions;
mod multipart;
mod put;
mod tags;

use futures::future::BoxFuture;
use s3s::dto::*;
use s3s::{S3, S3Request, S3Response, S3Result, s3_error};
use shoal_runtime::Peer;

/// It holds no peer: each request brings one that has the rights of its key.
pub(crate) struct Operations;

type Reply<'a, T> = BoxFuture<'a, S3Result<S3Response<T>>>;

/// Writes the methods of [`S3`] without `#[async_trait]`, for the reason that `shoal_arrow::async_methods` gives.
macro_rules! operations {
    ($($module:ident::$name:ident($input:ty) -> $output:ty;)*) => {
        impl S3 for Operations {
            $(fn $name<'this: 'future, 'future>(&'this self, request: S3Request<$input>) -> Reply<'future, $output>
            where
                Self: 'future,
            {
                fn boxed(mut request: S3Request<$input>) -> Reply<'static, $output> {
                    Box::pin(async move {
                        let peer: Peer = request.extensions.remove().ok_or_else(|| s3_error!(AccessDenied))?;
                        request.trailing_headers = request.trailing_headers.take().or(request.extensions.remove());
                        $module::$name(&peer, request).await.map(S3Response::new)
                    })
                }
                boxed(request)
            })*
        }
    };
}

operations! {
    put::put_object(PutObjectInput) -> PutObjectOutput;
    get::get_object(GetObjectInput) -> GetObjectOutput;
    get::head_object(HeadObjectInput) -> HeadObjectOutput;
    get::get_object_attributes(GetObjectAttributesInput) -> GetObjectAttributesOutput;
    copy::copy_object(CopyObjectInput) -> CopyObjectOutput;
    copy::upload_part_copy(UploadPartCopyInput) -> UploadPartCopyOutput;
    delete::delete_object(DeleteObjectInput) -> DeleteObjectOutput;
    delete::delete_objects(DeleteObjectsInput) -> DeleteObjectsOutput;
    tags::get_object_tagging(GetObjectTaggingInput) -> GetObjectTaggingOutput;
    tags::put_object_tagging(PutObjectTaggingInput) -> PutObjectTaggingOutput;
    tags::delete_object_tagging(DeleteObjectTaggingInput) -> DeleteObjectTaggingOutput;

    list::list_objects(ListObjectsInput) -> ListObjectsOutput;
    list::list_objects_v2(ListObjectsV2Input) -> ListObjectsV2Output;
    list_versions::list_object_versions(ListObjectVersionsInput) -> ListObjectVersionsOutput;

    multipart::create_multipart_upload(CreateMultipartUploadInput) -> CreateMultipartUploadOutput;
    multipart::upload_part(UploadPartInput) -> UploadPartOutput;
    multipart::abort_multipart_upload(AbortMultipartUploadInput) -> AbortMultipartUploadOutput;
    complete::complete_multipart_upload(CompleteMultipartUploadInput) -> CompleteMultipartUploadOutput;
    list_uploads::list_parts(ListPartsInput) -> ListPartsOutput;
    list_uploads::list_multipart_uploads(ListMultipartUploadsInput) -> ListMultipartUploadsOutput;

    lifecycle::get_bucket_lifecycle_configuration(GetBucketLifecycleConfigurationInput)
        -> GetBucketLifecycleConfigurationOutput;
    lifecycle::put_bucket_lifecycle_configuration(PutBucketLifecycleConfigurationInput)
        -> PutBucketLifecycleConfigurationOutput;
    lifecycle::delete_bucket_lifecycle(DeleteBucketLifecycleInput) -> DeleteBucketLifecycleOutput;

    buckets::list_buckets(ListBucketsInput) -> ListBucketsOutput;
    buckets::create_bucket(CreateBucketInput) -> CreateBucketOutput;
    buckets::head_bucket(HeadBucketInput) -> HeadBucketOutput;
    buckets::delete_bucket(DeleteBucketInput) -> DeleteBucketOutput;
    buckets::get_bucket_versioning(GetBucketVersioningInput) -> GetBucketVersioningOutput;
    buckets::put_bucket_versioning(PutBucketVersioningInput) -> PutBucketVersioningOutput;

    bucket_cors::get_bucket_cors(GetBucketCorsInput) -> GetBucketCorsOutput;
    bucket_cors::put_bucket_cors(PutBucketCorsInput) -> PutBucketCorsOutput;
    bucket_cors::delete_bucket_cors(DeleteBucketCorsInput) -> DeleteBucketCorsOutput;

    canned::get_bucket_location(GetBucketLocationInput) -> GetBucketLocationOutput;
    canned::get_bucket_acl(GetBucketAclInput) -> GetBucketAclOutput;
    canned::put_bucket_acl(PutBucketAclInput) -> PutBucketAclOutput;
    canned::get_object_acl(GetObjectAclInput) -> GetObjectAclOutput;
    canned::put_object_acl(PutObjectAclInput) -> PutObjectAclOutput;
    canned::get_bucket_policy(GetBucketPolicyInput) -> GetBucketPolicyOutput;
    canned::get_bucket_tagging(GetBucketTaggingInput) -> GetBucketTaggingOutput;
    canned::get_bucket_encryption(GetBucketEncryptionInput) -> GetBucketEncryptionOutput;
    canned::get_object_lock_configuration(GetObjectLockConfigurationInput) -> GetObjectLockConfigurationOutput;
}
