use std::time::Duration;

use axum::Extension;
use axum::http::header::CONTENT_TYPE;
use axum::response::{IntoResponse, Response};
use shoal_types::Error;

use crate::Api;
use crate::query::{NoParameters, QueryString};
use crate::reply::ErrorReply;

/// How long the mesh may take to agree on its authority.
const AUTHORITY_TIME_MAX: Duration = Duration::from_secs(30);

/// `GET /v1/authority`: the certificate of the mesh's authority as PEM. It is no secret, and needs no key.
pub(crate) async fn authority(
    _: QueryString<NoParameters>,
    Extension(api): Extension<Api>,
) -> Result<Response, ErrorReply> {
    let Some(tls) = api.tls.get() else {
        return Err(Error::not_found("this peer serves nothing with TLS", "start it with: --https 0.0.0.0:7443").into());
    };
    let identity = tokio::time::timeout(AUTHORITY_TIME_MAX, tls.identity()).await.map_err(|_| {
        let error = Error::invalid("this peer has no certificate yet", "it needs a quorum: see shoal status");
        ErrorReply::with_status(axum::http::StatusCode::SERVICE_UNAVAILABLE, error)
    })?;
    let authority = identity.authority().ok_or_else(|| {
        let hint = "if the system does not trust its issuer, name that: shoal login URL --ca-file FILE";
        Error::not_found("this peer has a certificate of its owner's, not one from the mesh", hint)
    })?;
    Ok(([(CONTENT_TYPE, "application/x-pem-file")], authority.to_owned()).into_response())
}
