//! Stores and reads the archives that hold the replies to an actor's earlier callers.

use std::sync::Arc;

use bytes::BytesMut;
use futures::TryStreamExt;
use shoal_actor::{ArchiveRef, Batch, Head, ReplyArchive, Turn};
use shoal_objects::metadata::conditional_write::PutCondition;
use shoal_objects::metadata::system_record::SystemRecord;
use shoal_types::{Error, ObjectName, Result};

use super::NamedActors;
use super::activation::Activation;

impl Activation {
    /// Tells a turn what the archives record of a batch. Each archive is read once, and again only for a repeat.
    pub(super) async fn recall(&mut self, turn: &mut Turn, batch: &Batch) -> Result<()> {
        for ArchiveRef { id, .. } in turn.head().archives_to_search(batch) {
            let last = self.archives.get(&id).map(|index| index.get(&batch.caller).copied());
            match last {
                Some(None) => continue,
                Some(Some(number)) if number < batch.number => return Ok(()),
                Some(Some(_)) | None => {}
            }
            let Some(archive) = self.actors.read_archive(&self.name, id).await? else {
                turn.forget_archive(id);
                continue;
            };
            if let Some(&number) = self.archives.entry(id).or_insert_with(|| archive.index()).get(&batch.caller) {
                turn.recall(batch.caller, number, archive.into_replies(&batch.caller));
                return Ok(());
            }
        }
        Ok(())
    }

    /// Moves older replies out of a head that is about to be written. If that fails, they stay in it.
    pub(super) async fn archive_replies(&mut self, next: &mut Head) {
        next.drop_superseded_archives(&self.archives);
        self.archives.retain(|id, _| next.archives.iter().any(|archive| archive.id == *id));
        let Some(archive) = next.records_to_archive() else { return };
        // The id begins with the time, so that the sweeper finds the oldest first.
        let id = self.actors.ports.clock.wall_ms() << 20 | self.actors.random() & 0xf_ffff;
        match self.actors.write_archive(&self.name, id, &archive).await {
            Ok(()) => {
                next.add_archive(id, &archive);
                self.archives.insert(id, archive.index());
            }
            Err(error) => tracing::debug!(%error, actor = %self.name, "older replies stay in the head of an actor"),
        }
    }
}

impl NamedActors {
    /// The sweeper removes an archive that stays.
    pub(super) fn remove_archives_soon(self: &Arc<Self>, actor: &ObjectName, archives: Vec<ArchiveRef>) {
        if archives.is_empty() {
            return;
        }
        let (actors, actor) = (self.clone(), actor.clone());
        self.spawn("actor archives", async move {
            for archive in archives {
                let Ok(name) = archive_name(&actor, archive.id) else { continue };
                if actors.metadata.remove(&name, &PutCondition::Always.into(), true).await.is_ok() {
                    actors.count_garbage(archive.bytes as usize);
                }
            }
        });
    }

    async fn write_archive(&self, actor: &ObjectName, id: u64, archive: &ReplyArchive) -> Result<()> {
        self.objects.put_record(archive_name(actor, id)?, shoal_stored::encode(archive)?, PutCondition::IfAbsent).await
    }

    async fn read_archive(&self, actor: &ObjectName, id: u64) -> Result<Option<ReplyArchive>> {
        let Some(manifest) = self.metadata.read(&archive_name(actor, id)?).await? else { return Ok(None) };
        match self.objects.read(&manifest, None).try_collect::<BytesMut>().await {
            Err(Error::ChunkLost { .. }) => Ok(None),
            bytes => shoal_stored::decode::<ReplyArchive>(&bytes?).map(Some),
        }
    }
}

fn archive_name(actor: &ObjectName, id: u64) -> Result<ObjectName> {
    SystemRecord::ActorReplies.name(format_args!("{id:016x}/{actor}"))
}
