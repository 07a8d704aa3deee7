//! Tells browsers which pages of other origins may use a bucket, by the bucket's CORS rules.
//!
//! A rule gives no right: the request itself still needs a signature.

use http::{HeaderMap, HeaderValue, Method, StatusCode};
use s3s::dto::{CORSConfiguration, CORSRule};
use s3s::xml::{Deserialize, Deserializer};
use s3s::{Body, HttpResponse, S3Error, S3ErrorCode, S3Result, s3_error};
use shoal_runtime::Peer;
use shoal_types::BucketName;

use crate::error::OrS3;
use crate::{header, names};

/// A request of a page, or the one that its preflight asks about.
pub(crate) struct CrossOrigin {
    bucket: Option<BucketName>,
    origin: String,
    method: String,
    /// In small letters.
    headers: Vec<String>,
}

impl CrossOrigin {
    pub(crate) fn of(method: &Method, headers: &HeaderMap, bucket: impl FnOnce() -> Option<String>) -> Option<Self> {
        let origin = header::text(headers, "origin")?.into();
        let asked = header::text(headers, "access-control-request-method");
        let method = asked.or((method != Method::OPTIONS).then_some(method.as_str()))?.into();
        let lists = headers.get_all("access-control-request-headers").iter().filter_map(|list| list.to_str().ok());
        let headers = lists.flat_map(|list| list.split(',')).map(|name| name.trim().to_ascii_lowercase());
        let bucket = bucket().and_then(|bucket| names::bucket_name(&bucket).ok());
        Some(Self { bucket, origin, method, headers: headers.filter(|name| !name.is_empty()).collect() })
    }

    /// The headers that allow it, if a rule does. Costs a quorum read.
    pub(crate) async fn permission(&self, owner: &Peer) -> S3Result<Option<HeaderMap>> {
        let Some(bucket) = &self.bucket else { return Ok(None) };
        Ok(rules_of(owner, bucket)
            .await?
            .iter()
            .find(|rule| self.is_allowed_by(rule))
            .map(|rule| self.headers_of(rule)))
    }

    fn is_allowed_by(&self, rule: &CORSRule) -> bool {
        let allows = |name: &String| rule.allowed_headers.iter().flatten().any(|pattern| matches(pattern, name));
        rule.allowed_origins.iter().any(|pattern| matches(pattern, &self.origin))
            && rule.allowed_methods.contains(&self.method)
            && self.headers.iter().all(allows)
    }

    fn headers_of(&self, rule: &CORSRule) -> HeaderMap {
        let is_for_all = rule.allowed_origins.iter().any(|pattern| pattern == "*");
        let mut headers = HeaderMap::new();
        for (name, value) in [
            ("access-control-allow-origin", if is_for_all { "*".into() } else { self.origin.clone() }),
            ("access-control-allow-credentials", if is_for_all { String::new() } else { "true".into() }),
            ("access-control-allow-methods", rule.allowed_methods.join(", ")),
            ("access-control-allow-headers", self.headers.join(", ")),
            ("access-control-expose-headers", rule.expose_headers.as_deref().unwrap_or_default().join(", ")),
            ("access-control-max-age", rule.max_age_seconds.map(|seconds| seconds.to_string()).unwrap_or_default()),
            ("vary", "Origin, Access-Control-Request-Headers, Access-Control-Request-Method".into()),
        ] {
            if let Some(value) = HeaderValue::try_from(value).ok().filter(|value| !value.is_empty()) {
                headers.insert(name, value);
            }
        }
        headers
    }
}

/// Answers `OPTIONS`, which has no key. A bucket that does not exist looks like one without rules.
pub(crate) async fn answer_preflight(owner: &Peer, request: Option<&CrossOrigin>) -> S3Result<HttpResponse> {
    let request =
        request.ok_or_else(|| s3_error!(InvalidRequest, "OPTIONS needs Origin and Access-Control-Request-Method"))?;
    let Some(permission) = request.permission(owner).await? else {
        let why = "no CORS rule of the bucket allows this origin, method and headers; see: aws s3api put-bucket-cors";
        let mut refusal = S3Error::with_message(S3ErrorCode::Custom("AccessForbidden".into()), why);
        refusal.set_status_code(StatusCode::FORBIDDEN);
        return Err(refusal);
    };
    let mut answer = HttpResponse::new(Body::empty());
    *answer.headers_mut() = permission;
    Ok(answer)
}

pub(crate) async fn rules_of(peer: &Peer, bucket: &BucketName) -> S3Result<Vec<CORSRule>> {
    let Some(document) = peer.bucket_cors(bucket).await.or_s3()? else { return Ok(Vec::new()) };
    let parsed = CORSConfiguration::deserialize(&mut Deserializer::new(&document));
    Ok(parsed.map_err(|error| s3_error!(InternalError, "the CORS rules are unreadable: {error}"))?.cors_rules)
}

/// Whether a pattern with at most one `*` matches, in any capitals.
pub fn matches(pattern: &str, text: &str) -> bool {
    let (pattern, text) = (pattern.to_ascii_lowercase(), text.to_ascii_lowercase());
    match pattern.split_once('*') {
        Some((start, end)) => text.strip_prefix(start).is_some_and(|rest| rest.ends_with(end)),
        None => pattern == text,
    }
}
