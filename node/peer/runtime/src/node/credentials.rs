//! The mesh's named credentials for other stores: one object in the system bucket.

use std::sync::{Arc, Weak};
use std::time::Duration;

use bytes::BytesMut;
use futures::TryStreamExt;
use futures::future::{BoxFuture, FutureExt};
use serde::{Deserialize, Serialize};
use shoal_objects::metadata::conditional_write::PutCondition;
use shoal_objects::metadata::system_record::SystemRecord;
use shoal_ports::CredentialSource;
use shoal_stored::{Kind, Stored};
use shoal_types::{Credential, Error, ErrorClass, ObjectName, Result};
use tokio::sync::Mutex;

use crate::services::Services;

/// The key of the object. With one object for all, a peer learns them by one read of a register.
const KEY: &str = SystemRecord::Credentials.prefix();

/// How long a peer uses the credentials that it has read. A change waits as long before it returns.
const AGE_MAX: Duration = Duration::from_secs(1);

const CREDENTIALS_MAX: usize = 200;

/// The attempts at a change while others make theirs.
const CHANGE_TRIES: usize = 20;

/// The content of the record of credentials.
#[derive(Serialize, Deserialize)]
struct StoredCredentials {
    credentials: Vec<Credential>,
}

impl Stored for StoredCredentials {
    const KIND: Kind = Kind::Credentials;
}

impl Services {
    /// The credentials in the order in which they were added, and the condition that they are unchanged.
    pub(crate) async fn read_credentials(&self) -> Result<(Vec<Credential>, PutCondition)> {
        let Some(manifest) = self.metadata.read(&ObjectName::system(KEY)?).await? else {
            return Ok((Vec::new(), PutCondition::IfAbsent));
        };
        let bytes: BytesMut = self.objects.read(&manifest, None).try_collect().await?;
        Ok((
            shoal_stored::decode::<StoredCredentials>(&bytes)?.credentials,
            PutCondition::IfMatch(manifest.etag.clone()),
        ))
    }

    pub(crate) async fn add_credential(&self, credential: Credential, replaces: bool) -> Result<()> {
        let remote =
            self.ports.compute.remote().ok_or_else(|| Error::invalid("this peer reaches no other stores", ""))?;
        remote.check_credential(&credential)?;
        let name = &credential.name;
        self.change_credentials(|all| {
            if !replaces && all.iter().any(|other| other.name == *name) {
                return Err(Error::invalid(format!("there is a credential '{name}' already"), "--replace replaces it"));
            }
            all.retain(|other| other.name != *name);
            if all.len() >= CREDENTIALS_MAX {
                let what = format!("a mesh keeps at most {CREDENTIALS_MAX} credentials");
                return Err(Error::invalid(what, "remove some, or give one a wider scope"));
            }
            all.push(credential.clone());
            Ok(())
        })
        .await
    }

    pub(crate) async fn remove_credential(&self, name: &str) -> Result<()> {
        self.change_credentials(|all| {
            let at = all.iter().position(|credential| credential.name == name).ok_or_else(|| {
                let what = format!("there is no credential '{name}' in the mesh");
                Error::not_found(what, "list them with: shoal credentials ls; --local removes one from the user's file")
            })?;
            all.remove(at);
            Ok(())
        })
        .await
    }

    async fn change_credentials(&self, change: impl Fn(&mut Vec<Credential>) -> Result<()>) -> Result<()> {
        for _ in 0..CHANGE_TRIES {
            let (mut all, unchanged) = self.read_credentials().await?;
            change(&mut all)?;
            match self
                .objects
                .put_record(
                    ObjectName::system(KEY)?,
                    shoal_stored::encode(&StoredCredentials { credentials: all })?,
                    unchanged,
                )
                .await
            {
                Ok(()) => {
                    self.ports.clock.sleep(AGE_MAX).await;
                    return Ok(());
                }
                Err(error @ Error::Conflict { .. }) if !error.is_in_doubt() => {}
                Err(error) => return Err(error),
            }
        }
        Err(self.not_ready("too many change the credentials at once"))
    }
}

/// Gives the credentials to the peer's remote stores, which ask before each request.
#[derive(Clone)]
pub(crate) struct MeshCredentials {
    /// Weak, because the services hold the remote stores.
    services: Weak<Services>,
    known: Arc<Mutex<Option<CredentialCache>>>,
}

struct CredentialCache {
    read_at: Duration,
    credentials: Vec<Credential>,
}

impl MeshCredentials {
    pub(crate) fn connect(services: &Arc<Services>) {
        if let Some(remote) = services.ports.compute.remote() {
            remote.use_credentials(Some(Arc::new(Self { services: Arc::downgrade(services), known: Arc::default() })));
        }
    }

    async fn current(self) -> Result<Vec<Credential>> {
        let services = self.services.upgrade().ok_or(Error::Cancelled)?;
        let asked_at = services.ports.clock.now();
        let mut known = self.known.lock().await;
        if let Some(known) = known.as_ref().filter(|known| asked_at < known.read_at + AGE_MAX) {
            return Ok(known.credentials.clone());
        }
        let read_at = services.ports.clock.now();
        let (read_at, credentials) = match (services.read_credentials().await, known.as_ref()) {
            (Ok((credentials, _)), _) => (read_at, credentials),
            // A query that reads only other stores need not fail with the mesh's quorum.
            (Err(error), Some(known)) if error.class() == ErrorClass::Retry => {
                (services.ports.clock.now(), known.credentials.clone())
            }
            (Err(error), _) => return Err(error),
        };
        *known = Some(CredentialCache { read_at, credentials: credentials.clone() });
        Ok(credentials)
    }
}

impl CredentialSource for MeshCredentials {
    fn credentials(&self) -> BoxFuture<'static, Result<Vec<Credential>>> {
        self.clone().current().boxed()
    }
}
