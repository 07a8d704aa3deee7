//! Keys, callers and credentials.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

use super::Id;

#[derive(Serialize, Deserialize)]
pub(super) enum Caller {
    Owner,
    Key(Box<Key>),
}

#[derive(Serialize, Deserialize)]
pub(super) struct Key {
    id: Id,
    name: String,
    rights: Rights,
    created_ms: u64,
    expires_ms: Option<u64>,
}

#[derive(Serialize, Deserialize)]
struct Rights {
    buckets: Option<Vec<String>>,
    is_read_only: bool,
    may_exec: bool,
    is_admin: bool,
}

#[derive(Serialize, Deserialize)]
pub(super) struct Keys {
    keys: BTreeMap<Id, StoredKey>,
}

#[derive(Serialize, Deserialize)]
struct StoredKey {
    key: Key,
    token: KeyToken,
}

#[derive(Serialize, Deserialize)]
struct KeyToken {
    id: Id,
    secret: String,
}

#[derive(Serialize, Deserialize)]
pub(super) struct Credentials {
    credentials: Vec<Credential>,
}

#[derive(Serialize, Deserialize)]
struct Credential {
    name: String,
    scope: String,
    settings: BTreeMap<String, String>,
}
