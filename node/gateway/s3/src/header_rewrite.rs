//! Good requests with a header that s3s would refuse: the source of a copy, or a range that is to be ignored.
//!
//! The header may be signed, so it can be changed only once the signature is verified. The request then goes to a
//! second service, without its signature.

use async_trait::async_trait;
use http::{Extensions, HeaderMap, Method, Uri};
use percent_encoding::percent_decode_str;
use s3s::dto::Range;
use s3s::route::S3Route;
use s3s::service::S3Service;
use s3s::{Body, S3Request, S3Response, S3Result, s3_error};

use crate::access::Keys;
use crate::{copy_source, header, unsupported};

pub(crate) struct HeaderRewrite {
    pub(crate) keys: Keys,
    /// The operations, without a check of signatures.
    pub(crate) service: S3Service,
}

#[async_trait]
impl S3Route for HeaderRewrite {
    fn is_match(&self, method: &Method, _: &Uri, headers: &HeaderMap, _: &mut Extensions) -> bool {
        match *method {
            Method::PUT => copy_source::has_wide_name(headers),
            Method::GET | Method::HEAD => has_ignored_range(headers),
            _ => false,
        }
    }

    async fn call(&self, request: S3Request<Body>) -> S3Result<S3Response<Body>> {
        let S3Request { method, uri, mut headers, mut extensions, credentials, .. } = request;
        let path = percent_decode_str(uri.path()).decode_utf8_lossy().into_owned();
        let bucket = path.split('/').nth(1).filter(|bucket| !bucket.is_empty());
        self.keys.admit(credentials, &method, bucket, &mut extensions).await?;
        if method == Method::PUT {
            let is_part = ["uploadId", "partNumber"].iter().all(|name| header::parameter(&uri, name).is_some());
            unsupported::check_request(if is_part { "UploadPartCopy" } else { "CopyObject" }, &uri, &headers)?;
            copy_source::set_aside(&mut headers, &mut extensions)?;
        } else {
            unsupported::check_request("GetObject", &uri, &headers)?;
            headers.remove("range");
        }

        headers.remove("authorization");
        let (mut parts, ()) = http::Request::new(()).into_parts();
        (parts.method, parts.uri, parts.headers, parts.extensions) = (method, unsigned(&uri)?, headers, extensions);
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

/// Whether `Range` is anything but one range of bytes. RFC 9110, section 14.2, lets a server ignore it then.
fn has_ignored_range(headers: &HeaderMap) -> bool {
    headers.get("range").is_some_and(|range| !range.to_str().is_ok_and(|text| Range::parse(text).is_ok()))
}

/// A link without its signature.
fn unsigned(uri: &Uri) -> S3Result<Uri> {
    let Some(query) = uri.query() else { return Ok(uri.clone()) };
    let is_kept = |pair: &&str| !pair.starts_with("Signature=") && !pair.starts_with("X-Amz-Signature=");
    let kept: Vec<_> = query.split('&').filter(is_kept).collect();
    Uri::try_from(format!("{}?{}", uri.path(), kept.join("&"))).map_err(|error| s3_error!(InvalidURI, "{error}"))
}
