//! The keys, region and endpoint with which a store is reached, and where they came from.

use std::collections::BTreeMap;
use std::fmt;

use shoal_types::{Credential, Error, Result};
use url::Url;

use super::{aws, azure};
use crate::location::Service;

/// The settings that prove who asks.
const KEYS: [&str; 10] = [
    "secret_access_key",
    "web_identity_token_file",
    "account_key",
    "sas_token",
    "client_secret",
    "federated_token_file",
    "service_account_key",
    "application_credentials",
    "token",
    "user",
];

/// The settings that an error may quote.
const PUBLIC: [&str; 14] = [
    "region",
    "endpoint",
    "sts_endpoint",
    "account",
    "url_style",
    "anonymous",
    "mechanism",
    "role_arn",
    "role_session_name",
    "duration_seconds",
    "request_payer",
    "server_side_encryption",
    "sse_kms_key_id",
    "user_project",
];

/// Each setting that is useless without another.
const NEEDS: [(&str, &str); 12] = [
    ("access_key_id", "secret_access_key"),
    ("secret_access_key", "access_key_id"),
    ("session_token", "access_key_id"),
    ("role_arn", "access_key_id"),
    ("external_id", "role_arn"),
    ("role_session_name", "role_arn"),
    ("duration_seconds", "role_arn"),
    ("client_secret", "client_id"),
    ("client_secret", "tenant_id"),
    ("password", "user"),
    ("sslcert", "sslkey"),
    ("sslkey", "sslcert"),
];

#[derive(Debug, Clone, Default, PartialEq, Eq, Hash)]
pub(crate) enum Origin {
    Named(String),
    #[default]
    Environment,
    AwsProfile(String),
}

impl fmt::Display for Origin {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Named(name) => write!(f, "the credential '{name}'"),
            Self::Environment => f.write_str("the environment"),
            Self::AwsProfile(name) => write!(f, "the AWS profile '{name}'"),
        }
    }
}

/// A role of Amazon's, and how it is assumed.
#[derive(Clone, PartialEq, Eq, Hash)]
pub(crate) struct Role {
    pub(crate) arn: String,
    pub(crate) external_id: Option<String>,
    pub(crate) session_name: Option<String>,
    pub(crate) duration_seconds: Option<String>,
}

impl Role {
    /// `entry` gives the value of a setting, by the name that it has in a profile.
    pub(super) fn new<'a>(arn: &str, entry: impl Fn(&str) -> Option<&'a str>) -> Self {
        let [external_id, session_name, duration_seconds] =
            ["external_id", "role_session_name", "duration_seconds"].map(|key| entry(key).map(str::to_owned));
        Self { arn: arn.into(), external_id, session_name, duration_seconds }
    }

    /// The inverse of [`Role::new`].
    pub(super) fn entries(&self) -> [(&'static str, Option<&str>); 4] {
        [
            ("role_arn", Some(self.arn.as_str())),
            ("external_id", self.external_id.as_deref()),
            ("role_session_name", self.session_name.as_deref()),
            ("duration_seconds", self.duration_seconds.as_deref()),
        ]
    }
}

/// It has no `Debug`, because it holds secrets.
#[derive(Clone, Default, PartialEq, Eq, Hash)]
pub(crate) struct Settings {
    pub(crate) origin: Origin,
    /// Whether the keys come from the cloud's metadata service.
    pub(crate) uses_machine_role: bool,
    /// The roles that are assumed: the first with the keys, and each other with the one before.
    pub(crate) roles: Vec<Role>,
    values: BTreeMap<String, String>,
}

impl Settings {
    /// A named credential stands alone: the peer's own keys never go to its endpoint.
    pub(crate) fn of_credential(credential: &Credential) -> Result<Self> {
        let mut settings = Self { origin: Origin::Named(credential.name.clone()), ..Self::default() };
        for (key, value) in &credential.settings {
            settings.fill(key, Some(value.reveal()));
        }
        if let Some(text) = settings.values.remove("connection_string") {
            azure::read_connection_string(&text, &mut settings)?;
        }
        if let Some(role) = settings.get("role_arn").map(|arn| Role::new(arn, |key| settings.get(key))) {
            settings.roles.push(role);
            let endpoint = settings.get("endpoint").filter(|url| aws::may_serve_tokens(url)).map(str::to_owned);
            settings.fill("sts_endpoint", endpoint.as_deref());
        } else if settings.get("sts_endpoint").is_some() {
            let what = format!("{} has 'sts_endpoint' and no 'role_arn'", settings.origin);
            return Err(Error::invalid(what, "see: shoal credentials add --help"));
        }
        settings.checked()
    }

    pub(crate) fn get(&self, key: &str) -> Option<&str> {
        self.values.get(key).map(String::as_str)
    }

    /// Sets a key unless it has a value.
    pub(crate) fn fill(&mut self, key: &str, value: Option<&str>) {
        if let Some(value) = value.map(str::trim).filter(|value| !value.is_empty()) {
            self.values.entry(key.into()).or_insert_with(|| value.into());
        }
    }

    pub(crate) fn has_keys(&self) -> bool {
        self.get("anonymous") != Some("true") && KEYS.iter().any(|key| self.values.contains_key(*key))
    }

    /// The servers that these settings name: the store and its token service.
    pub(crate) fn endpoints(&self) -> impl Iterator<Item = &str> {
        ["endpoint", "sts_endpoint"].into_iter().filter_map(|key| self.get(key))
    }

    /// The endpoint at which roles are assumed.
    pub(crate) fn token_service(&self) -> String {
        let region = self.get("region").unwrap_or("us-east-1");
        let amazons =
            || format!("https://sts.{region}.amazonaws.com{}", if region.starts_with("cn-") { ".cn" } else { "" });
        self.get("sts_endpoint").map_or_else(amazons, str::to_owned)
    }

    /// Whether requests to S3 say that the requester pays for them.
    pub(crate) fn pays_requests(&self) -> bool {
        self.get("request_payer").is_some_and(|payer| !payer.eq_ignore_ascii_case("false"))
    }

    /// How S3 is asked to encrypt what is written.
    pub(crate) fn encryption(&self) -> Option<&str> {
        self.get("server_side_encryption").or(self.get("sse_kms_key_id").map(|_| "aws:kms"))
    }

    /// Checks the values, which go into headers and host names, and completes the endpoint.
    pub(crate) fn checked(mut self) -> Result<Self> {
        let origin = self.origin.clone();
        let invalid = |what: String| Error::invalid(format!("{origin} {what}"), "see: shoal credentials add --help");
        if let Some((has, lacks)) =
            NEEDS.iter().find(|(has, lacks)| self.get(has).is_some() && self.get(lacks).is_none())
        {
            return Err(invalid(format!("has '{has}' and no '{lacks}'")));
        }
        if self.encryption() == Some("AES256") && self.get("sse_kms_key_id").is_some() {
            return Err(invalid("has an 'sse_kms_key_id', which the encryption AES256 does not use".into()));
        }
        for (key, value) in &mut self.values {
            let (is_valid, wanted) = match key.as_str() {
                "region" | "account" | "tenant_id" => (
                    value
                        .chars()
                        .all(|c| c.is_ascii_alphanumeric() || "-_".contains(c) || c == '.' && key == "tenant_id"),
                    "letters, digits and '-'",
                ),
                "anonymous" => (matches!(value.as_str(), "true" | "false"), "true or false"),
                "url_style" => (matches!(value.as_str(), "path" | "virtual"), "path or virtual"),
                "request_payer" => (
                    matches!(value.to_ascii_lowercase().as_str(), "requester" | "true" | "false"),
                    "requester, true or false",
                ),
                "server_side_encryption" => {
                    (matches!(value.as_str(), "AES256" | "aws:kms" | "aws:kms:dsse"), "AES256, aws:kms or aws:kms:dsse")
                }
                "sslmode" => (
                    matches!(value.as_str(), "disable" | "prefer" | "require" | "verify-ca" | "verify-full"),
                    "disable, prefer, require, verify-ca or verify-full",
                ),
                "sslkey" => (
                    value.contains("PRIVATE KEY-----") && !value.contains("ENCRYPTED"),
                    "the content of a PEM file without a passphrase: give @FILE",
                ),
                "sslcert" | "sslrootcert" => {
                    (value.contains("-----BEGIN CERTIFICATE-----"), "the content of a PEM file: give @FILE")
                }
                "duration_seconds" => (value.parse::<u32>().is_ok(), "a number"),
                "mechanism" => (
                    matches!(value.as_str(), "PLAIN" | "SCRAM-SHA-256" | "SCRAM-SHA-512"),
                    "PLAIN, SCRAM-SHA-256 or SCRAM-SHA-512",
                ),
                "endpoint" | "sts_endpoint" => {
                    (complete_endpoint(value), "a URL such as https://HOST:PORT, without a user or a query")
                }
                "service_account_key" => {
                    (super::google::is_service_account(value), "the JSON of a service account's key")
                }
                "access_key_id" | "session_token" | "token" | "sas_token" | "sse_kms_key_id" | "user_project" => {
                    (value.chars().all(|c| c.is_ascii_graphic()), "ASCII without spaces")
                }
                "account_key" => (data_encoding::BASE64.decode(value.as_bytes()).is_ok(), "in Base64"),
                _ => (!value.contains(char::is_control), "one line"),
            };
            if !is_valid {
                return Err(invalid(format!("has a '{key}' that is not {wanted}")));
            }
        }
        Ok(self)
    }

    /// A text from a server or a library, without these secrets and without query strings.
    pub(crate) fn scrub(&self, text: &str) -> String {
        let secrets = self.values.iter().filter(|(key, value)| !PUBLIC.contains(&key.as_str()) && value.len() >= 4);
        let text = secrets.fold(text.to_owned(), |text, (_, secret)| text.replace(secret.as_str(), "…"));
        let words = text.split_whitespace().map(|word| match word.split_once('?') {
            Some((before, query)) if query.contains('=') => before,
            _ => word,
        });
        words.collect::<Vec<_>>().join(" ").chars().filter(|c| !c.is_control()).take(300).collect()
    }

    /// What to do when a server refuses these settings.
    pub(crate) fn remedy(&self, service: Service) -> String {
        let variables = match service {
            Service::S3 => "AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY, or AWS_PROFILE",
            Service::Azure => "AZURE_STORAGE_CONNECTION_STRING",
            Service::Google => "GOOGLE_APPLICATION_CREDENTIALS",
            Service::Hdfs => return "check the file's permissions, and HADOOP_USER_NAME where the peer starts".into(),
            Service::Web | Service::Broker if self.has_keys() => {
                return format!("check that {} is valid and may do this", self.origin);
            }
            Service::Database => return "give the settings user and password".into(),
            Service::Broker => {
                return "store a user and a password for the broker with: shoal credentials add".into();
            }
            Service::Web => {
                return "renew a signed URL, or store a token or password with: shoal credentials add".into();
            }
        };
        if let Some(role) = self.roles.last() {
            return format!("check that the role {} from {} may do this", role.arn, self.origin);
        }
        match &self.origin {
            _ if self.uses_machine_role => {
                "the machine's role was used: grant it this access, or give keys with: shoal credentials add".into()
            }
            Origin::Named(name) => format!(
                "check that the credential '{name}' is valid and may do this; \
                 change it with: shoal credentials add {name} … --replace"
            ),
            origin if self.has_keys() => format!(
                "check that the keys from {origin} are valid and may do this; give others with: shoal credentials add"
            ),
            Origin::AwsProfile(name) => format!(
                "the AWS profile '{name}' gets its keys by a login, an MFA code or a program, which Shoal does not run; \
                 export them with: eval \"$(aws configure export-credentials --format env)\""
            ),
            Origin::Environment => format!(
                "store keys with: shoal credentials add; or set {variables} where the peer starts; \
                 or use the machine's role: SHOAL_INSTANCE_ROLE=1"
            ),
        }
    }
}

/// Gives an endpoint a scheme and no last slash. Returns whether it is valid.
fn complete_endpoint(endpoint: &mut String) -> bool {
    let whole = if endpoint.contains("://") { endpoint.clone() } else { format!("https://{endpoint}") };
    let Ok(url) = Url::parse(&whole) else { return false };
    *endpoint = url.as_str().trim_end_matches('/').into();
    matches!(url.scheme(), "http" | "https")
        && url.username().is_empty()
        && url.password().or(url.query()).or(url.fragment()).is_none()
}
