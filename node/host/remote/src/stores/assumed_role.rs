//! Gets the temporary keys of a role from Amazon's token service (STS), and renews them before they expire.

use std::fmt;
use std::sync::Arc;
use std::time::{Duration, SystemTime};

use async_trait::async_trait;
use chrono::DateTime;
use object_store::CredentialProvider;
use object_store::aws::{AwsAuthorizer, AwsCredential, AwsCredentialProvider};
use object_store::client::HttpRequest;
use reqwest::Method;
use reqwest::header::{CONTENT_TYPE, DATE, HeaderValue};
use shoal_types::Error;
use tokio::sync::Mutex;
use url::form_urlencoded::Serializer;

use super::connector::Connector;
use crate::credentials::Role;
use crate::fault::{Fault, element};

/// Keys are renewed so long before they expire, or halfway through a shorter life.
const RENEWAL_MARGIN: Duration = Duration::from_secs(300);

/// After a renewal has failed, keys that last longer than this are used so long before the next one.
const RENEWAL_PAUSE: Duration = Duration::from_secs(20);

/// What the token service is shown.
pub(super) enum Identity {
    Keys(AwsCredentialProvider),
    /// The path of an OpenID token. It is read for each request, since Kubernetes rotates it.
    TokenFile(String),
}

pub(super) struct AssumedRole {
    pub(super) role: Role,
    pub(super) identity: Identity,
    pub(super) endpoint: String,
    pub(super) region: String,
    pub(super) connector: Connector,
    pub(super) cached: Mutex<Option<RoleKeys>>,
}

/// Its times are the wall clock's, which goes on while a machine sleeps.
pub(super) struct RoleKeys {
    keys: Arc<AwsCredential>,
    renewal: SystemTime,
    expiry: SystemTime,
}

impl RoleKeys {
    fn new(keys: AwsCredential, now: SystemTime, life: Duration) -> Self {
        let renewal = now + life.saturating_sub(RENEWAL_MARGIN).max(life / 2);
        Self { keys: Arc::new(keys), renewal, expiry: now + life }
    }

    /// Returns the keys, if they last until the next attempt at a renewal.
    fn postpone_renewal(&mut self, now: SystemTime) -> Option<Arc<AwsCredential>> {
        self.renewal = Some(now + RENEWAL_PAUSE).filter(|next| *next < self.expiry)?;
        Some(self.keys.clone())
    }
}

#[async_trait]
impl CredentialProvider for AssumedRole {
    type Credential = AwsCredential;

    async fn get_credential(&self) -> object_store::Result<Arc<AwsCredential>> {
        let mut cached = self.cached.lock().await;
        let asked = SystemTime::now();
        if let Some(known) = cached.as_ref().filter(|known| asked < known.renewal) {
            return Ok(known.keys.clone());
        }
        match self.assume().await {
            Ok((keys, life)) => Ok(cached.insert(RoleKeys::new(keys, asked, life)).keys.clone()),
            Err(fault) => {
                let kept = cached.as_mut().and_then(|known| known.postpone_renewal(SystemTime::now()));
                kept.ok_or_else(|| fault.of_token_service().into())
            }
        }
    }
}

impl AssumedRole {
    /// Returns new keys, and how long they last.
    async fn assume(&self) -> Result<(AwsCredential, Duration), Fault> {
        let request = match &self.identity {
            Identity::Keys(source) => {
                let external_id = self.role.external_id.as_deref();
                let mut request = self.request("AssumeRole", external_id.map(|id| ("ExternalId", id)))?;
                let keys = source.get_credential().await?;
                AwsAuthorizer::new(&keys, "sts", &self.region).try_authorize(&mut request, None)?;
                request
            }
            Identity::TokenFile(path) => {
                let token = std::fs::read_to_string(path).map_err(|error| {
                    let hint = "correct AWS_WEB_IDENTITY_TOKEN_FILE, or web_identity_token_file in the profile";
                    Error::invalid(format!("cannot read the web identity's token in '{path}': {error}"), hint)
                })?;
                self.request("AssumeRoleWithWebIdentity", Some(("WebIdentityToken", token.trim())))?
            }
        };
        let (head, body) = self.connector.send(request).await?.into_parts();
        let body = body.bytes().await.map_err(|error| Fault::Other(error.to_string()))?;
        // The expiry is by the server's clock, which may differ from this machine's.
        let now = head.headers.get(DATE).and_then(|date| httpdate::parse_http_date(date.to_str().ok()?).ok());
        parse_keys(&String::from_utf8_lossy(&body), now.unwrap_or_else(SystemTime::now))
            .ok_or_else(|| Fault::Other(format!("the answer of {} holds no keys", self.endpoint)))
    }

    fn request(&self, action: &str, proof: Option<(&str, &str)>) -> Result<HttpRequest, Fault> {
        let Role { arn, session_name, duration_seconds, .. } = &self.role;
        let mut form = Serializer::new(String::new());
        form.extend_pairs([("Action", action), ("Version", "2011-06-15"), ("RoleArn", arn.as_str())]);
        form.append_pair("RoleSessionName", session_name.as_deref().unwrap_or("shoal"));
        form.extend_pairs(duration_seconds.as_deref().map(|seconds| ("DurationSeconds", seconds)));
        form.extend_pairs(proof);
        let mut request = HttpRequest::new(form.finish().into());
        let url = format!("{}/", self.endpoint);
        *request.uri_mut() = url.parse().map_err(|_| Fault::Other(format!("'{url}' is no URL")))?;
        *request.method_mut() = Method::POST;
        request.headers_mut().insert(CONTENT_TYPE, HeaderValue::from_static("application/x-www-form-urlencoded"));
        Ok(request)
    }
}

fn parse_keys(xml: &str, now: SystemTime) -> Option<(AwsCredential, Duration)> {
    // The values go into headers.
    let is_valid = |text: &&str| !text.is_empty() && text.chars().all(|c| c.is_ascii_graphic());
    let field = |name: &str| element(xml, name).map(str::trim).filter(is_valid).map(str::to_owned);
    let expiry = SystemTime::from(DateTime::parse_from_rfc3339(&field("Expiration")?).ok()?);
    let (key_id, secret_key, token) = (field("AccessKeyId")?, field("SecretAccessKey")?, field("SessionToken"));
    Some((AwsCredential { key_id, secret_key, token }, expiry.duration_since(now).unwrap_or_default()))
}

impl fmt::Debug for AssumedRole {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "AssumedRole({})", self.role.arn)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn keys_outlast_a_failed_renewal_and_never_their_expiry() {
        let at = |seconds: u64| SystemTime::UNIX_EPOCH + Duration::from_secs(seconds);
        let keys = AwsCredential { key_id: "a".into(), secret_key: "b".into(), token: None };
        let mut known = RoleKeys::new(keys, at(0), Duration::from_secs(3_600));
        assert_eq!(known.renewal, at(3_300));
        assert!(known.postpone_renewal(at(3_300)).is_some());
        assert_eq!(known.renewal, at(3_320));
        assert!(known.postpone_renewal(at(3_590)).is_none());
        assert!(known.renewal < at(3_590));
    }
}
