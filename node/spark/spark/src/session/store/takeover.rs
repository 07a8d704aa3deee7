//! Opens a session at a peer that does not hold it: takes its head, and then reads its entries.

use std::sync::Arc;
use std::time::Duration;

use shoal_types::{Error, Result};

use super::plans::with_deep_stack;
use super::sealing::{seal, unseal};
use super::writer::{Entries, Head, Part, keys_of};
use super::{SessionStore, Standing, moved, patiently};
use crate::session::Session;
use crate::session::registry::{session_ended, session_lost};

/// How long a head is kept if its new holder dies before its first save.
const CLAIM_KEPT: Duration = Duration::from_secs(60 * 60);

impl Session {
    /// Makes this empty session the one that the mesh has under its name, or else a new one if `may_begin`.
    pub(in crate::session) async fn take_over(
        mut self,
        observed_id: Option<&str>,
        may_begin: bool,
    ) -> Result<Arc<Self>> {
        let Some(store) = &self.store else {
            return if may_begin { Ok(Arc::new(self)) } else { Err(session_ended()) };
        };
        let secrets = store.peer.secrets().1;
        let (old, head, sealed) = match patiently(|| store.record.read()).await? {
            Some((version, sealed)) => (Some(version), unseal(&sealed, &secrets).ok_or_else(unreadable)?, sealed),
            None if may_begin => {
                let head =
                    Head { server_id: self.server_id.clone(), generation: secrets.generation, ..Head::default() };
                let sealed = seal(&head, &secrets)?;
                (None, head, sealed)
            }
            None => return Err(session_ended()),
        };
        if observed_id.is_some_and(|id| id != head.server_id) {
            return Err(session_ended());
        }
        if let Some(failure) = &head.failure {
            return Err(session_lost(&format!("its last peer could not store it ({failure})")));
        }
        // From here on, the old holder can neither change the head nor delete a part.
        let version = store.replace_head(old, sealed, CLAIM_KEPT).await?.ok_or_else(moved)?;
        store.written.lock().await.version = Some(version);
        self.server_id.clone_from(&head.server_id);
        let entries = store.read_entries(head).await?;
        let (peer, standing) = (store.peer.clone(), store.standing.clone());
        let session = Arc::new(self);
        with_deep_stack(|| session.restore(&peer, entries))?;
        *standing.lock() = Standing::Held;
        Ok(session)
    }
}

impl SessionStore {
    async fn read_entries(&self, head: Head) -> Result<Entries> {
        let (mut written, mut entries) = (self.written.lock().await, head.newest);
        (written.generation, written.newest) = (head.generation, keys_of(&entries));
        for id in head.parts {
            let Some(sealed) = patiently(|| self.record.read_part(id)).await? else {
                return Err(self.own_version().await?.map_or_else(moved, |_| session_ended()));
            };
            let part: Entries = unseal(&sealed, &self.peer.secrets().1).ok_or_else(unreadable)?;
            written.parts.push(Part { id, keys: keys_of(&part) });
            entries.extend(part);
        }
        Ok(entries)
    }
}

pub(super) fn unreadable() -> Error {
    session_lost("it was stored by another release of Shoal, or under an earlier secret of the mesh")
}
