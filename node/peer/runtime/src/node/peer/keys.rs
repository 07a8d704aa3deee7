//! Making, listing and removing keys.

use std::mem::take;
use std::sync::Arc;

use shoal_objects::metadata::system_record::SystemRecord;
use shoal_types::{Caller, Error, Key, KeyName, KeyToken, ObjectName, Result, Rights};

use super::Peer;
use crate::keys::audit;

/// What a key has taken over from another.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct AdoptedWork {
    pub streams: Vec<ObjectName>,
    pub actors: Vec<ObjectName>,
}

impl Peer {
    /// Makes a key that expires after `lifetime_ms`, or never. Every peer takes it once this has returned. Nothing
    /// gives its token again.
    ///
    /// # Errors
    /// [`Error::Invalid`] if the name is taken, or the rights do not fit together.
    pub async fn create_key(&self, name: KeyName, rights: Rights, lifetime_ms: Option<u64>) -> Result<(Key, KeyToken)> {
        self.check_admin("make keys")?;
        let (key, token) = self.services.keys.create(name, rights, lifetime_ms).await?;
        audit::key_changed(&self.caller, &key.name, "made");
        Ok((key, token))
    }

    /// All keys by name, the expired ones too.
    pub async fn keys(&self) -> Result<Vec<Key>> {
        self.caller.check_admin("list keys")?;
        self.services.keys.list().await
    }

    /// Removes a key. No peer with a quorum takes it once this has returned, which takes two seconds. Its jobs,
    /// transfers, materialized views and connectors stop.
    ///
    /// # Errors
    /// [`Error::NotFound`] if there is none of this name.
    pub async fn remove_key(&self, name: &KeyName) -> Result<()> {
        self.check_admin("remove keys")?;
        self.services.keys.remove(name).await?;
        audit::key_changed(&self.caller, name, "removed");
        Ok(())
    }

    /// Gives the key `heir` the materialized views, sinks and sources of the key `from`, and returns their names. That
    /// key may be gone, and `heir` may have its name. Those that have stopped go on where they were.
    ///
    /// # Errors
    /// [`Error::NotFound`] if there is no key `heir`. [`Error::Invalid`] if it has expired, or could not have created
    /// one of them; nothing is changed then.
    pub async fn adopt_streams(&self, heir: &KeyName, from: &KeyName) -> Result<Vec<ObjectName>> {
        let key = self.find_heir(heir, from).await?;
        let adopted = self.services.streams.adopt(key, from).await?;
        audit::key_changed(&self.caller, heir, &format!("given {} streams of the key '{from}'", adopted.len()));
        Ok(adopted)
    }

    /// Gives the key `heir` all background work of the key `from`: streams, and the alarms, messages and jobs of actors.
    ///
    /// # Errors
    /// As for [`Peer::adopt_streams`]. It is safe to call this again after any error.
    pub async fn adopt_work(&self, heir: &KeyName, from: &KeyName) -> Result<AdoptedWork> {
        use SystemRecord as Kind;
        let successor = Caller::Key(Arc::new(self.find_heir(heir, from).await?));
        // The rights for all actors are checked before any stream is adopted.
        let mut actors = self.services.named_actors.find_adoptable(from, &successor).await?;
        let mut adopted = AdoptedWork::default();
        for kind in SystemRecord::ALL {
            match kind {
                Kind::StreamMarker => adopted.streams = self.adopt_streams(heir, from).await?,
                Kind::ActorHead => {
                    adopted.actors = self.services.named_actors.adopt(take(&mut actors), from, &successor).await?;
                    let count = adopted.actors.len();
                    audit::key_changed(&self.caller, heir, &format!("given {count} actors of the key '{from}'"));
                }
                // These belong to a client, and end with its key.
                Kind::Job
                | Kind::JobTombstone
                | Kind::Answer
                | Kind::Session
                | Kind::SessionPart
                | Kind::Upload
                | Kind::UploadPart => {}
                // These belong to no key.
                Kind::Keys
                | Kind::Credentials
                | Kind::CertificateAuthority
                | Kind::Bucket
                | Kind::Cors
                | Kind::Limits
                | Kind::TrashReminder
                | Kind::CachedResult
                | Kind::Lock
                | Kind::ReplicationSlot
                | Kind::ActorCode
                | Kind::ActorMarker
                | Kind::ActorReplies
                | Kind::ActorHolds => {}
            }
        }
        Ok(adopted)
    }

    async fn find_heir(&self, heir: &KeyName, from: &KeyName) -> Result<Key> {
        self.check_admin(&format!("give the streams of the key '{from}' to the key '{heir}'"))?;
        let hint = "make one with: shoal key new NAME";
        let key = self.services.keys.list().await?.into_iter().find(|key| key.name == *heir);
        let key = key.ok_or_else(|| Error::not_found(format!("there is no key '{heir}'"), hint))?;
        match self.services.keys.ending_of(&key).await? {
            Some(ending) => Err(Error::invalid(ending, hint)),
            None => Ok(key),
        }
    }
}
