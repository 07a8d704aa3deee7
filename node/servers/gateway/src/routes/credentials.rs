use std::collections::BTreeMap;

use axum::Json;
use axum::body::Bytes;
use axum::extract::Path;
use axum::http::StatusCode;
use serde::{Deserialize, Serialize};
use shoal_types::{Credential, CredentialSummary, Error, SecretText};

use crate::caller::AsCaller;
use crate::query::{NoParameters, QueryString};
use crate::reply::ErrorReply;

/// The body of `PUT /v1/credentials/NAME`.
#[derive(Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub(crate) struct CredentialRequest {
    pub(crate) scope: String,
    pub(crate) settings: BTreeMap<String, SecretText>,
    #[serde(default)]
    pub(crate) replace: bool,
}

/// `GET /v1/credentials`. No route gives their values.
pub(crate) async fn list(
    _: QueryString<NoParameters>,
    AsCaller(peer): AsCaller,
) -> Result<Json<Vec<CredentialSummary>>, ErrorReply> {
    Ok(Json(peer.credentials().await?))
}

/// `PUT /v1/credentials/NAME`: 204 once every peer uses it.
pub(crate) async fn add(
    _: QueryString<NoParameters>,
    AsCaller(peer): AsCaller,
    Path(name): Path<String>,
    body: Bytes,
) -> Result<StatusCode, ErrorReply> {
    // The parser's message may quote a secret.
    let CredentialRequest { scope, settings, replace } = serde_json::from_slice(&body).map_err(|_| {
        Error::invalid(
            "the body is no credential",
            r#"send {"scope": "s3://lake", "settings": {"access_key_id": "…", "secret_access_key": "…"}} as JSON"#,
        )
    })?;
    peer.add_credential(Credential { name, scope, settings }, replace).await?;
    Ok(StatusCode::NO_CONTENT)
}

/// `DELETE /v1/credentials/NAME`: 204 once no peer uses it.
pub(crate) async fn remove(
    _: QueryString<NoParameters>,
    AsCaller(peer): AsCaller,
    Path(name): Path<String>,
) -> Result<StatusCode, ErrorReply> {
    peer.remove_credential(&name).await?;
    Ok(StatusCode::NO_CONTENT)
}
