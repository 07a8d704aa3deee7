//! The source of a copy.
//!
//! s3s holds the bucket in `x-amz-copy-source` to Amazon's rules, whatever those of the service are. A copy from a
//! bucket such as `my_data` therefore takes a detour once its signature is verified: it goes to a second service
//! with a stand-in for the header, and the real source in its extensions.

use async_trait::async_trait;
use http::{Extensions, HeaderMap, HeaderValue, Method, Uri};
use percent_encoding::percent_decode_str;
use s3s::dto::{CopySource, ParseCopySourceError};
use s3s::route::S3Route;
use s3s::service::S3Service;
use s3s::{Body, S3Request, S3Response, S3Result, s3_error};
use shoal_runtime::Peer;
use shoal_types::StoredObject;

use crate::access::Keys;
use crate::{header, names, unsupported};

const HEADER: &str = "x-amz-copy-source";

/// The object that a request copies.
pub(crate) async fn require(peer: &Peer, parsed: &CopySource, extensions: &Extensions) -> S3Result<StoredObject> {
    match extensions.get::<CopySource>().unwrap_or(parsed) {
        CopySource::Bucket { bucket, key, version_id } => {
            names::require_object(peer, bucket, key, version_id.as_deref()).await
        }
        _ => Err(s3_error!(NotImplemented, "the source of a copy is BUCKET/KEY, not an ARN")),
    }
}

pub(crate) struct Detour {
    pub(crate) keys: Keys,
    /// The operations, without a check of signatures.
    pub(crate) service: S3Service,
}

#[async_trait]
impl S3Route for Detour {
    fn is_match(&self, method: &Method, _: &Uri, headers: &HeaderMap, _: &mut Extensions) -> bool {
        let parsed = header::text(headers, HEADER).map(CopySource::parse);
        method == Method::PUT && matches!(parsed, Some(Err(ParseCopySourceError::InvalidBucketName)))
    }

    async fn call(&self, request: S3Request<Body>) -> S3Result<S3Response<Body>> {
        let S3Request { method, uri, mut headers, mut extensions, credentials, .. } = request;
        let path = percent_decode_str(uri.path()).decode_utf8_lossy().into_owned();
        self.keys.admit(credentials, &method, path.split('/').nth(1), &mut extensions).await?;
        let is_part = ["uploadId", "partNumber"].iter().all(|name| header::parameter(&uri, name).is_some());
        unsupported::check_request(if is_part { "UploadPartCopy" } else { "CopyObject" }, &uri, &headers)?;

        let source = header::text(&headers, HEADER).and_then(parse);
        extensions.insert(source.ok_or_else(|| s3_error!(InvalidArgument, "{HEADER} is not BUCKET/KEY"))?);
        headers.insert(HEADER, HeaderValue::from_static("stand-in/key"));
        headers.remove("authorization");
        let (mut parts, ()) = http::Request::new(()).into_parts();
        (parts.method, parts.uri, parts.headers, parts.extensions) = (method, uri, headers, extensions);
        let answer = self.service.call(http::Request::from_parts(parts, Body::empty())).await;
        let (parts, body) = answer.map_err(|error| s3_error!(InternalError, "{error:?}"))?.into_parts();
        Ok(S3Response {
            output: body,
            status: Some(parts.status),
            headers: parts.headers,
            extensions: parts.extensions,
        })
    }
}

fn parse(header: &str) -> Option<CopySource> {
    let (path, version_id) =
        header.split_once("?versionId=").map_or((header, None), |(path, id)| (path, Some(id.into())));
    let path = percent_decode_str(path).decode_utf8().ok()?;
    let (bucket, key) = path.strip_prefix('/').unwrap_or(&path).split_once('/')?;
    Some(CopySource::Bucket { bucket: bucket.into(), key: key.into(), version_id })
}
