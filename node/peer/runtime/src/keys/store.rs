//! Reads the object that holds the keys, and changes it by compare-and-set.

use std::collections::BTreeMap;
use std::sync::Arc;

use bytes::BytesMut;
use futures::TryStreamExt;
use serde::{Deserialize, Serialize};
use shoal_cluster::common::ServiceFuture;
use shoal_objects::metadata::conditional_write::PutCondition;
use shoal_objects::metadata::system_record::SystemRecord;
use shoal_stored::{Kind, Stored};
use shoal_types::{Error, Etag, Key, KeyId, KeyName, KeyToken, ObjectName, Result, Rights, SecretText};

use super::{AGE_MAX, Keys};

const OBJECT: &str = SystemRecord::Keys.prefix();

const KEYS_MAX: usize = 1_000;

/// The attempts at a change while other peers make theirs.
const CHANGE_TRIES: usize = 100;

/// One version of the keys. It has no ETag before the first key is made.
#[derive(Default)]
pub(super) struct KeyTable {
    etag: Option<Etag>,
    pub(super) keys: BTreeMap<KeyId, StoredKey>,
}

/// The secret is stored as it is: checking an S3 signature takes more than a hash of it.
#[derive(Clone, Serialize, Deserialize)]
pub(super) struct StoredKey {
    pub(super) key: Arc<Key>,
    pub(super) token: KeyToken,
}

/// The content of the record of keys.
#[derive(Serialize, Deserialize)]
struct StoredKeys {
    keys: BTreeMap<KeyId, StoredKey>,
}

impl Stored for StoredKeys {
    const KIND: Kind = Kind::Keys;
}

impl Keys {
    /// All keys by name, the expired ones too.
    pub(crate) async fn list(&self) -> Result<Vec<Key>> {
        let table = self.read_unless(Arc::default()).await?;
        let mut keys: Vec<Key> = table.keys.values().map(|stored| Key::clone(&stored.key)).collect();
        keys.sort_by(|one, other| one.name.cmp(&other.name));
        Ok(keys)
    }

    /// Makes a key with a random id and secret.
    pub(crate) fn create(
        &self,
        name: KeyName,
        rights: Rights,
        lifetime_ms: Option<u64>,
    ) -> ServiceFuture<'_, Result<(Key, KeyToken)>> {
        Box::pin(async move {
            rights.check()?;
            if self.ports.files.is_some() {
                return Err(Error::invalid(
                    "keys need a mesh: this peer serves local files",
                    "start one with: shoal up",
                ));
            }
            let (mut id, mut secret) = ([0; 10], [0; SecretText::RANDOM_BYTES]);
            self.ports.rng.fill(&mut id);
            self.ports.rng.fill(&mut secret);
            let (token, created_ms) = (KeyToken::of_random(id, secret), self.ports.clock.wall_ms());
            let expires_ms = lifetime_ms.map(|ms| created_ms.saturating_add(ms));
            let key = Key { id: token.id(), name, rights, created_ms, expires_ms };
            self.change(|keys| {
                // An attempt of unknown outcome may have stored it.
                keys.remove(&key.id);
                if keys.values().any(|other| other.key.name == key.name) {
                    let hint = format!("choose another name, or remove it first: shoal key rm {}", key.name);
                    return Err(Error::invalid(format!("there is a key '{}' already", key.name), hint));
                }
                if keys.len() >= KEYS_MAX {
                    return Err(Error::invalid(
                        format!("a mesh has at most {KEYS_MAX} keys"),
                        "remove some: shoal key rm",
                    ));
                }
                keys.insert(key.id, StoredKey { key: Arc::new(key.clone()), token: token.clone() });
                Ok(())
            })
            .await?;
            Ok((key, token))
        })
    }

    /// Removes a key, and waits until the copies of all peers that can read the keys are newer than that.
    pub(crate) async fn remove(&self, name: &KeyName) -> Result<()> {
        let key = self.list().await?.into_iter().find(|key| key.name == *name);
        let key =
            key.ok_or_else(|| Error::not_found(format!("there is no key '{name}'"), "see them with: shoal key ls"))?;
        self.change(|keys| {
            keys.remove(&key.id);
            Ok(())
        })
        .await?;
        self.ports.clock.sleep(AGE_MAX).await;
        Ok(())
    }

    /// The current keys: `known` if they have not changed.
    pub(super) async fn read_unless(&self, known: Arc<KeyTable>) -> Result<Arc<KeyTable>> {
        let Some(manifest) = self.metadata.read(&ObjectName::system(OBJECT)?).await? else { return Ok(Arc::default()) };
        if known.etag.as_ref() == Some(&manifest.etag) {
            return Ok(known);
        }
        let bytes: BytesMut = self.objects.read(&manifest, None).try_collect().await?;
        Ok(Arc::new(KeyTable { etag: Some(manifest.etag), keys: shoal_stored::decode::<StoredKeys>(&bytes)?.keys }))
    }

    /// Applies a change, which must be idempotent.
    async fn change(&self, change: impl Fn(&mut BTreeMap<KeyId, StoredKey>) -> Result<()>) -> Result<()> {
        let _changing = self.changing.lock().await;
        for _ in 0..CHANGE_TRIES {
            let table = self.read_unless(Arc::default()).await?;
            let mut keys = table.keys.clone();
            change(&mut keys)?;
            let unchanged = table.etag.clone().map_or(PutCondition::IfAbsent, PutCondition::IfMatch);
            match self
                .objects
                .put_record(ObjectName::system(OBJECT)?, shoal_stored::encode(&StoredKeys { keys })?, unchanged)
                .await
            {
                Err(Error::Conflict { .. }) => {}
                stored => return stored,
            }
        }
        Err(self.not_ready("too many change the keys at once"))
    }
}
