//! Collects garbage on demand.

use std::collections::BTreeMap;

use shoal_types::{Garbage, PeerId, Result};

use super::Peer;

impl Peer {
    /// Applies the rules of expiry, deletes the replicas that nothing refers to on all members, and returns what each
    /// has freed. It also erases replaced and removed small objects from their disks. Writers and readers go on meanwhile. Takes some seconds.
    ///
    /// # Errors
    /// One that may pass, unless all members are reachable.
    pub async fn collect_garbage(&self) -> Result<BTreeMap<PeerId, Garbage>> {
        self.check_admin("collect garbage")?;
        self.services.expire_all().await?;
        self.services.collect_and_erase().await
    }

    /// What [`Peer::collect_garbage`] would free, without what is about to expire. It scans all names.
    pub async fn count_garbage(&self) -> Result<BTreeMap<PeerId, Garbage>> {
        self.check_admin("count garbage")?;
        self.services.gc.collect_everywhere(true).await
    }

    /// What waits to be freed on this peer's disk, by a recent count. Takes a second at most. `None` if that cannot be
    /// told now, or if the caller is no admin.
    pub async fn garbage_here(&self) -> Option<Garbage> {
        if self.caller.is_admin() { self.services.gc.garbage_here().await } else { None }
    }
}
