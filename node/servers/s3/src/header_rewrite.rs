//! Good requests with a header that s3s would refuse or misread: the source of a copy, a range, or a date.
//!
//! The header may be signed, so it can be changed only once the signature is verified. The request then goes to a
//! second service, without its signature and with its [`VerifiedKey`].

use async_trait::async_trait;
use http::{Extensions, HeaderMap, Method, Uri};
use s3s::dto::Range;
use s3s::route::S3Route;
use s3s::service::S3Service;
use s3s::{Body, S3Request, S3Response, S3Result, s3_error};

use crate::access::VerifiedKey;
use crate::dates::{self, GivenExpires};
use crate::{copy_source, header};

/// It holds the second service, which rewrites nothing.
pub(crate) struct HeaderRewrite(pub(crate) S3Service);

#[async_trait]
impl S3Route for HeaderRewrite {
    fn is_match(&self, method: &Method, uri: &Uri, headers: &HeaderMap, _: &mut Extensions) -> bool {
        match *method {
            Method::PUT if copy_source::is_misread(headers) => true,
            Method::GET | Method::HEAD if has_ignored_range(headers) => true,
            // s3s has consumed the body of a form.
            Method::POST if header::parameter(uri, "uploads").is_none() => false,
            _ => dates::has_other_form(uri, headers),
        }
    }

    async fn call(&self, request: S3Request<Body>) -> S3Result<S3Response<Body>> {
        let S3Request { input, method, uri, mut headers, mut extensions, credentials, trailing_headers, .. } = request;
        extensions.insert(VerifiedKey(credentials.ok_or_else(|| s3_error!(AccessDenied))?));
        if let Some(trailers) = trailing_headers {
            extensions.insert(trailers);
        }
        if method == Method::PUT && copy_source::is_misread(&headers) {
            copy_source::set_aside(&mut headers, &mut extensions)?;
        }
        if has_ignored_range(&headers) {
            headers.remove("range");
        }
        dates::rewrite(&mut headers);
        let mut dropped = vec!["Signature", "X-Amz-Signature"];
        if let Some(expires) = dates::other_response_expires(&uri) {
            dropped.push(dates::RESPONSE_EXPIRES);
            extensions.insert(GivenExpires(expires));
        }

        headers.remove("authorization");
        let (mut parts, ()) = http::Request::new(()).into_parts();
        (parts.method, parts.uri) = (method, without_parameters(&uri, &dropped)?);
        (parts.headers, parts.extensions) = (headers, extensions);
        let answer = self.0.call(http::Request::from_parts(parts, input)).await;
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

fn without_parameters(uri: &Uri, names: &[&str]) -> S3Result<Uri> {
    let Some(query) = uri.query() else { return Ok(uri.clone()) };
    let is_kept = |pair: &&str| !pair.split_once('=').is_some_and(|(name, _)| names.contains(&name));
    let kept: Vec<_> = query.split('&').filter(is_kept).collect();
    Uri::try_from(format!("{}?{}", uri.path(), kept.join("&"))).map_err(|error| s3_error!(InvalidURI, "{error}"))
}
