//! Making, listing and removing keys.

use shoal_types::{Key, KeyName, KeyToken, Result, Rights};

use super::Peer;
use crate::keys::audit;

impl Peer {
    /// Makes a key that expires after `lifetime_ms`, or never. Every peer takes it once this has returned. Nothing
    /// gives its token again.
    ///
    /// # Errors
    /// [`Error::Invalid`](shoal_types::Error::Invalid) if the name is taken, or the rights do not fit together.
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

    /// Removes a key. No peer with a quorum takes it once this has returned, which takes two seconds.
    ///
    /// # Errors
    /// [`Error::NotFound`](shoal_types::Error::NotFound) if there is none of this name.
    pub async fn remove_key(&self, name: &KeyName) -> Result<()> {
        self.check_admin("remove keys")?;
        self.services.keys.remove(name).await?;
        audit::key_changed(&self.caller, name, "removed");
        Ok(())
    }
}
