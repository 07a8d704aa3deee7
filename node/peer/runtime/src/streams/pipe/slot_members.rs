//! Lists the sources that share a replication slot, in an object of the mesh's own bucket.

use bytes::BytesMut;
use futures::TryStreamExt;
use futures::lock::MutexGuard;
use serde::{Deserialize, Serialize};
use shoal_objects::metadata::conditional_write::PutCondition;
use shoal_objects::metadata::system_record::SystemRecord;
use shoal_ports::Endpoint;
use shoal_stored::{Kind, Stored};
use shoal_types::{Error, Etag, LiveDefinition, LiveKind, LiveRef, ObjectName, Result};

use super::replica::is_mirror;
use crate::streams::Streams;
use crate::streams::restore::RestoredStream;

/// The attempts at a change while other peers make theirs.
const CHANGE_TRIES: usize = 100;

/// The slot that a source shares; `None` for a source of 0.4.0, and for all that are no mirrors.
pub(super) fn slot_of(source: &LiveDefinition) -> Option<&str> {
    source.options.get(Endpoint::SLOT).filter(|_| is_mirror(source)).map(String::as_str)
}

/// The content of the record of a slot.
#[derive(Serialize, Deserialize)]
struct SlotMembers {
    sources: Vec<LiveRef>,
}

impl Stored for SlotMembers {
    const KIND: Kind = Kind::SlotMembers;
}

impl Streams {
    /// Gives a new mirror the slot of the others with its database and publication, or else a new one. The next mirror waits
    /// until the guard is dropped.
    pub(in crate::streams) async fn choose_slot(
        &self,
        id: u64,
        source: &mut LiveDefinition,
    ) -> Result<Option<MutexGuard<'_, ()>>> {
        if source.kind != LiveKind::Source || !is_mirror(source) {
            return Ok(None);
        }
        let choosing = self.slot_choice.lock().await;
        let is_alike =
            |other: &LiveDefinition| ["url", "publication"].map(|it| other.options.get(it) == source.options.get(it));
        let all = self.read_all(self.marked().await?).await?;
        // The slot of a restored source is still its original's.
        let running = all.values().filter(|other| !RestoredStream::is_paused(other)).map(|other| &other.definition);
        let shared = running.filter(|other| is_alike(other) == [true; 2]).find_map(slot_of);
        // The id itself names the source's own connections.
        let slot = shared.map_or_else(|| format!("{:016x}", !id), str::to_owned);
        source.options.insert(Endpoint::SLOT.into(), slot);
        Ok(Some(choosing))
    }

    /// In the order in which they came. Some may have been dropped lately.
    pub(super) async fn slot_members(&self, slot: &str) -> Result<Vec<LiveRef>> {
        Ok(self.read_members(slot).await?.0)
    }

    /// Applies a change, which must be idempotent, and returns the members.
    pub(super) async fn change_members(&self, slot: &str, change: impl Fn(&mut Vec<LiveRef>)) -> Result<Vec<LiveRef>> {
        for _ in 0..CHANGE_TRIES {
            let ((before, etag), name) = (self.read_members(slot).await?, list_name(slot)?);
            let (mut members, unchanged) = (before.clone(), etag.map_or(PutCondition::IfAbsent, PutCondition::IfMatch));
            change(&mut members);
            let written = if members == before {
                Ok(())
            } else if members.is_empty() {
                self.metadata.remove(&name, &unchanged.into(), true).await.map(drop)
            } else {
                self.objects
                    .put_record(name, shoal_stored::encode(&SlotMembers { sources: members.clone() })?, unchanged)
                    .await
            };
            if !matches!(written, Err(Error::Conflict { .. })) {
                return written.map(|()| members);
            }
        }
        Err(self.not_ready("too many sources of one database are created or dropped at once"))
    }

    async fn read_members(&self, slot: &str) -> Result<(Vec<LiveRef>, Option<Etag>)> {
        let Some(manifest) = self.metadata.read(&list_name(slot)?).await? else { return Ok((Vec::new(), None)) };
        let bytes: BytesMut = self.objects.read(&manifest, None).try_collect().await?;
        Ok((shoal_stored::decode::<SlotMembers>(&bytes)?.sources, Some(manifest.etag)))
    }
}

fn list_name(slot: &str) -> Result<ObjectName> {
    SystemRecord::ReplicationSlot.name(slot)
}
