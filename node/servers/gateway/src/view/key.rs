use serde::{Deserialize, Serialize};
use shoal_types::{Key, KeyToken, SecretText};

/// A key without its secret.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct KeyView {
    pub name: String,
    /// What S3 clients call it. It is no secret.
    pub access_key_id: String,
    /// The only buckets that it reaches; `null` for all.
    pub buckets: Option<Vec<String>>,
    pub read_only: bool,
    /// Whether it may run programs, as every admin may.
    pub exec: bool,
    pub admin: bool,
    /// When it was made, in ms since the epoch.
    pub created_ms: u64,
    /// From when on it is refused; `null` for never.
    pub expires_ms: Option<u64>,
    /// The folder for its temporary rows; `null` if it writes all buckets.
    #[serde(default)]
    pub scratch_folder: Option<String>,
}

/// A key that was just made. No other answer has its secret.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct NewKeyView {
    #[serde(flatten)]
    pub key: KeyView,
    /// The key as one string: for HTTP, Python, the page and WebHDFS.
    pub token: SecretText,
    /// For S3 clients.
    pub secret_access_key: SecretText,
}

/// What a key has adopted.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct AdoptionView {
    /// The names of the materialized views, sinks and sources.
    pub streams: Vec<String>,
    /// The names of the actors with an alarm, unsent messages or jobs. Left out if there are none.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub actors: Vec<String>,
}

impl From<&Key> for KeyView {
    fn from(key: &Key) -> Self {
        let rights = &key.rights;
        Self {
            name: key.name.to_string(),
            access_key_id: key.id.access_key_id(),
            buckets: rights.buckets.as_ref().map(|buckets| buckets.iter().map(ToString::to_string).collect()),
            read_only: rights.is_read_only,
            exec: rights.may_exec || rights.is_admin,
            admin: rights.is_admin,
            created_ms: key.created_ms,
            expires_ms: key.expires_ms,
            scratch_folder: shoal_runtime::scratch_folder(key),
        }
    }
}

impl NewKeyView {
    pub(crate) fn new(key: &Key, token: &KeyToken) -> Self {
        Self { key: key.into(), token: SecretText::new(token.reveal()), secret_access_key: token.secret().clone() }
    }
}
