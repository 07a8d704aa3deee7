//! Puts the service together, and does what comes before and after s3s.

use std::net::SocketAddr;
use std::sync::Arc;
use std::time::SystemTime;

use axum::Router;
use axum::body::Body;
use axum::extract::{ConnectInfo, Request, State};
use axum::response::{IntoResponse, Response};
use futures::StreamExt;
use http::{HeaderValue, Method, StatusCode};
use s3s::config::{S3Config, StaticConfigProvider};
use s3s::service::{S3Service, S3ServiceBuilder};
use s3s::{HttpResponse, S3Error, S3Result, s3_error};
use shoal_listener::{BodyMemory, Limits};
use shoal_runtime::Peer;

use crate::access::{Keys, SignatureStatus};
use crate::cors::{self, CrossOrigin};
use crate::error::to_s3;
use crate::header_rewrite::HeaderRewrite;
use crate::health::HealthCheck;
use crate::hosts::Hosts;
use crate::limits::{CLOCK_SKEW_MAX, DOCUMENT_BYTES_MAX, FORM_FIELDS_BYTES_MAX, FORM_FILE_BYTES_MAX};
use crate::names::BucketNames;
use crate::operations::Operations;
use crate::verification::{self, Backlog, BodyVerdict, BodyVerifier};
use crate::{header, region, signature};

#[derive(Clone)]
struct Endpoint {
    service: S3Service,
    keys: Keys,
    hosts: Hosts,
}

/// The S3 endpoint of a peer. Every operation needs a key of the mesh.
/// A bucket may stand before one of the names in `hosts`.
pub fn router(peer: Peer, hosts: &[String]) -> Router {
    let (keys, hosts) = (Keys(peer), Hosts::new(hosts));
    let mut service = builder(&keys, &hosts);
    service.set_route(HeaderRewrite(builder(&keys, &hosts).build()));
    Router::new().fallback(handle).with_state(Endpoint { service: service.build(), keys, hosts })
}

/// The limits for its listener.
pub fn limits() -> Limits {
    let refusal = |error| match to_s3(error).to_http_response() {
        Ok(answer) => answer.map(Body::new),
        Err(_) => StatusCode::SERVICE_UNAVAILABLE.into_response(),
    };
    Limits { refusal, ..Limits::default() }
}

fn builder(keys: &Keys, hosts: &Hosts) -> S3ServiceBuilder {
    let mut config = S3Config::default();
    config.xml_max_body_size = DOCUMENT_BYTES_MAX;
    config.post_object_max_file_size = FORM_FILE_BYTES_MAX;
    config.form_max_field_size = FORM_FIELDS_BYTES_MAX;
    config.form_max_fields_size = FORM_FIELDS_BYTES_MAX;
    config.presigned_url_max_skew_time_secs = CLOCK_SKEW_MAX.as_secs() as u32;
    config.enable_sig_v2 = true;
    // The operations apply the limits of objects, also to a request that `HeaderRewrite` passes on.
    (config.put_object_max_size, config.custom_route_max_body_size) = (None, None);
    // The checks of a request judge it as it was sent, and assume that `x-id` does not choose the operation.
    (config.normalize_content_length, config.operation_id_routing) = (false, false);
    let mut builder = S3ServiceBuilder::new(Operations);
    builder.set_config(Arc::new(StaticConfigProvider::new(Arc::new(config))));
    builder.set_validation(BucketNames);
    builder.set_host(hosts.clone());
    builder.set_auth(keys.clone());
    builder.set_access(keys.clone());
    builder
}

async fn handle(State(endpoint): State<Endpoint>, request: Request) -> Response {
    let check = HealthCheck::of(request.method(), request.uri(), request.headers());
    if let Some(check) = check.filter(|_| endpoint.hosts.bucket_in_host(request.headers()).is_none()) {
        return check.answer(&endpoint.keys.0).await.into_response();
    }
    let Ok(answer) = endpoint.call_for_any_origin(request).await else {
        return StatusCode::INTERNAL_SERVER_ERROR.into_response();
    };
    let (mut parts, body) = answer.into_parts();
    // s3s answers a HEAD with a range as if it had none.
    if parts.status == StatusCode::OK && parts.headers.contains_key("content-range") {
        parts.status = StatusCode::PARTIAL_CONTENT;
    }
    parts.headers.insert("x-content-type-options", HeaderValue::from_static("nosniff"));
    let body = if parts.status == StatusCode::NOT_MODIFIED { Body::empty() } else { Body::new(body) };
    Response::from_parts(parts, body)
}

impl Endpoint {
    /// Adds what a browser needs to let a page read the answer, also a refusal.
    async fn call_for_any_origin(&self, request: Request) -> S3Result<HttpResponse> {
        let bucket = || self.hosts.bucket_of(request.uri(), request.headers());
        let cross_origin = CrossOrigin::of(request.method(), request.headers(), bucket);
        if request.method() == Method::OPTIONS {
            let answer = cors::answer_preflight(&self.keys.0, cross_origin.as_ref()).await;
            return answer.or_else(S3Error::to_http_response);
        }
        let mut answer = self.call(request).await.or_else(S3Error::to_http_response)?;
        if let Some(cross_origin) = cross_origin
            && let Ok(Some(permission)) = cross_origin.permission(&self.keys.0).await
        {
            answer.headers_mut().extend(permission);
        }
        Ok(answer)
    }

    async fn call(&self, request: Request) -> S3Result<HttpResponse> {
        signature::check(request.uri(), request.headers(), SystemTime::now())?;
        self.hosts.check(request.uri(), request.headers())?;
        let (mut parts, body) = request.into_parts();
        region::normalize(&self.keys.0, &mut parts).await?;
        let mut request = Request::from_parts(parts, body);
        let client = request.extensions().get::<ConnectInfo<SocketAddr>>().map(|client| client.0.ip());
        let claims_key = request.method() == Method::POST && request.uri().query().is_none()
            || request.headers().contains_key("authorization")
            || header::parameters(request.uri()).any(|(name, _)| name.ends_with("Signature"));
        let signed = SignatureStatus::attach(&mut request);
        let (request, verdict) = watch_body(request)?;
        let answer = self.service.call(request.map(s3s::Body::http_body_unsync)).await;
        let answer = answer.map_err(|error| s3_error!(InternalError, "{error:?}"))?;
        if answer.status() == StatusCode::FORBIDDEN && claims_key && !signed.is_good() {
            self.keys.0.slow_down_wrong_key(client).await;
        }
        if answer.status() == StatusCode::FORBIDDEN {
            signed.audit_refusal();
        }
        verdict.take_error().map_or(Ok(answer), Err)
    }
}

/// Watches the bodies that s3s holds in memory: it bounds chunks, and verifies the checksums of XML documents.
fn watch_body(request: Request) -> S3Result<(Request, BodyVerdict)> {
    let (mut parts, body) = request.into_parts();
    if header::text(&parts.headers, "x-amz-content-sha256").is_some_and(|hash| hash.starts_with("STREAMING-")) {
        let backlog = Backlog::default();
        parts.extensions.insert(backlog.clone());
        let memory = parts.extensions.get::<BodyMemory>().cloned();
        let body = Body::from_stream(body.into_data_stream().map(move |piece| backlog.add(piece?, memory.as_ref())));
        return Ok((Request::from_parts(parts, body), BodyVerdict::default()));
    }
    let has = |name: &str| header::parameter(&parts.uri, name).is_some();
    let is_completion = parts.method == Method::POST && has("uploadId");
    let is_document =
        is_completion || ["delete", "tagging", "acl", "versioning", "cors", "lifecycle"].into_iter().any(has);
    if !is_document || !parts.headers.contains_key("content-length") {
        return Ok((Request::from_parts(parts, body), BodyVerdict::default()));
    }
    let verifier = BodyVerifier::of_document(&parts.headers, !is_completion)?;
    let (body, verdict) = verifier.verify(verification::from_client(body.into_data_stream()));
    Ok((Request::from_parts(parts, Body::from_stream(body)), verdict))
}
