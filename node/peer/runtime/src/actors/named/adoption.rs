//! Gives the alarms, letters and jobs of actors to another key, or to a mesh that is being restored.

use std::collections::BTreeSet;
use std::sync::Arc;

use futures::{StreamExt, TryStreamExt, stream};
use shoal_actor::ActorClass;
use shoal_objects::metadata::conditional_write::PutCondition;
use shoal_types::{Caller, Error, Key, KeyId, KeyName, Manifest, ObjectName, Result};

use super::{ActorRequest, ActorWork, NamedActors, Refusal};
use crate::keys::LEFT_BEHIND_KEY;

const ADOPTED_AT_ONCE: usize = 16;

/// A letter under way can bring the old key to an actor that a pass has already seen.
const PASSES_MAX: u32 = 4;

impl NamedActors {
    /// Returns the actors with work of the keys called `from`. It fails unless `heir` could have called each of them.
    pub(crate) async fn find_adoptable(&self, from: &KeyName, heir: &Caller) -> Result<Vec<(ObjectName, ActorClass)>> {
        let mut found = Vec::new();
        let visit = |name, head: shoal_actor::Head| {
            found.extend(head.has_work_of(from, heir).then_some((name, head.class)));
            true
        };
        self.visit_heads("", visit).await?;
        for (name, _) in &found {
            heir.check_write(name.as_str()).and_then(|()| heir.check_exec()).map_err(|refusal| {
                let what = format!("the actor '{name}' cannot be adopted: {refusal}");
                Error::invalid(what, "make a key with the rights of the old one, or remove the actor")
            })?;
        }
        Ok(found)
    }

    /// Adopts the actors that were found, and any that get work of the old key meanwhile. Returns their names.
    pub(crate) async fn adopt(
        self: &Arc<Self>,
        mut found: Vec<(ObjectName, ActorClass)>,
        from: &KeyName,
        heir: &Caller,
    ) -> Result<Vec<ObjectName>> {
        let mut adopted = BTreeSet::new();
        for _ in 0..PASSES_MAX {
            if found.is_empty() {
                break;
            }
            let adoptions: Vec<_> = found.iter().map(|(name, class)| self.adopt_one(name, class, from, heir)).collect();
            stream::iter(adoptions).buffer_unordered(ADOPTED_AT_ONCE).try_collect::<()>().await?;
            adopted.extend(found.into_iter().map(|(name, _)| name));
            found = self.find_adoptable(from, heir).await?;
        }
        if let Some((name, _)) = found.first() {
            let what = format!("'{name}' keeps getting work under the key '{from}'");
            return Err(Error::invalid(what, "move its callers to the new key, and run this again"));
        }
        Ok(adopted.into_iter().collect())
    }

    /// Writes a head from a backup, unless the mesh has that actor already.
    pub(crate) async fn restore(&self, name: &ObjectName, saved: Manifest, revoked: Option<&[KeyId]>) -> Result<()> {
        let mut head = self.decode_head(saved).await?.head;
        match self.read_head(name).await? {
            Some(present) if present.head.id == head.id => return Ok(()),
            Some(_) => {
                let found = "it exists, and is not the actor in the backup";
                return Err(Error::conflict(name.to_string(), found));
            }
            None => {}
        }
        head.prepare_for_restore();
        if let Some(revoked) = revoked {
            let id = |key: &Key| if revoked.contains(&key.id) { key.id } else { LEFT_BEHIND_KEY };
            head.replace_keys(|key| Key { id: id(key), ..key.clone() });
        }
        self.mark_if_due(name, &mut head).await?;
        let written = self.put_head(name, shoal_stored::encode(&head)?, PutCondition::IfAbsent).await?;
        written.map(drop).ok_or_else(|| self.not_ready("the actor was written while it was being restored"))
    }

    async fn adopt_one(
        self: &Arc<Self>,
        name: &ObjectName,
        class: &ActorClass,
        from: &KeyName,
        heir: &Caller,
    ) -> Result<()> {
        let request = ActorRequest::new(name.clone(), class, ActorWork::Adopt { from: from.clone() });
        let has_hosts =
            !self.jobs.capabilities.peers_with(&request.capability(class.code.shipped().is_some())).is_empty();
        if has_hosts {
            match Box::pin(self.route((request, heir.clone()))).await {
                Ok(_) => return Ok(()),
                Err(Refusal::Rejected(_) | Refusal::Unfit(_)) => {}
                Err(refusal) => return Err(refusal.into_error()),
            }
        }
        // No peer can run the actor now, so none competes for its head. The next pass finds a write that was refused.
        let Some(stored) = self.read_head(name).await? else { return Ok(()) };
        let mut head = stored.head.clone();
        head.version += 1;
        head.adopt(from, heir);
        self.mark_if_due(name, &mut head).await?;
        self.write_head(name, Some(&stored), head).await.map(drop)
    }
}
