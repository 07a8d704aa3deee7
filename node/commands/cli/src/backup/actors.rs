//! Reads the heads of named actors in a snapshot. See docs/design/actors.md.

use bytes::{Bytes, BytesMut};
use shoal_actor::Head;
use shoal_gateway::Client;
use shoal_runtime::{BackupRecord, SystemRecord};
use shoal_types::{ChunkId, NameValue, RegisterKey};

use super::folder::BackupFolder;
use super::persistently;
use crate::failure::Failure;

/// Returns the name of the actor whose head has this key.
pub(super) fn actor_name(key: &RegisterKey) -> Option<&str> {
    if let Some((SystemRecord::ActorHead, name)) = SystemRecord::of_key(key) { Some(name) } else { None }
}

pub(crate) fn has_actors(steps: &[Vec<BackupRecord>]) -> bool {
    steps.iter().flatten().any(|record| actor_name(&record.key).is_some())
}

/// Returns the prefix that pauses the restored actors of `prefix`, without those whose names only begin alike.
pub(crate) fn pause_prefix(steps: &[Vec<BackupRecord>], prefix: &str) -> String {
    let is_actor = steps.iter().flatten().any(|record| actor_name(&record.key) == Some(prefix));
    if is_actor || prefix.is_empty() || prefix.ends_with('/') { prefix.to_owned() } else { format!("{prefix}/") }
}

/// Whether the head in the mesh is a later state of the saved actor, and not another actor of the same name.
pub(super) async fn is_same_actor(
    client: &Client,
    folder: &BackupFolder,
    present: &BackupRecord,
    saved: &BackupRecord,
) -> Result<bool, Failure> {
    let present = read_head(present, async |id| Ok(Some(persistently(|| client.chunk(id)).await?))).await?;
    let saved = read_head(saved, async |id| folder.read_chunk(id).await).await?;
    Ok(present.zip(saved).is_some_and(|(present, saved)| present.id == saved.id))
}

/// Returns the actors whose alarm, unsent messages or jobs belong to a key.
pub(crate) async fn actors_that_need_keys(
    folder: &BackupFolder,
    steps: &[Vec<BackupRecord>],
) -> Result<Vec<String>, Failure> {
    let mut names = Vec::new();
    for record in steps.iter().flatten() {
        let Some(name) = actor_name(&record.key) else { continue };
        let Some(head) = read_head(record, async |id| folder.read_chunk(id).await).await? else { continue };
        if head.work_owners().any(|owner| owner.key().is_some()) {
            names.push(name.to_owned());
        }
    }
    Ok(names)
}

/// Decodes a head; `None` if a chunk of it is lost, or a later release wrote it.
async fn read_head(
    record: &BackupRecord,
    read_chunk: impl AsyncFn(ChunkId) -> Result<Option<Bytes>, Failure>,
) -> Result<Option<Head>, Failure> {
    let value = record.name_value()?;
    let Some(manifest) = value.as_ref().and_then(NameValue::manifest) else { return Ok(None) };
    let mut content = BytesMut::from(manifest.inline.as_deref().unwrap_or_default());
    for chunk in &manifest.chunks {
        let Some(bytes) = read_chunk(chunk.id).await? else { return Ok(None) };
        content.extend_from_slice(&bytes);
    }
    Ok(shoal_stored::decode::<Head>(&content).ok())
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use shoal_actor::{ActorClass, ActorCode, Alarm, Letter, QueuedLetter};
    use shoal_types::{Caller, Etag, Format, Key, KeyToken, Manifest, ObjectName, Rights, SecretText};

    use super::*;

    fn saved_actor(name: &str, alarm_owner: Option<Caller>, sender: Option<Caller>) -> BackupRecord {
        let class = ActorClass { name: "cart".into(), code: ActorCode::Rust { version: 0 } };
        let mut head = Head::new(1, class.clone(), Caller::Owner, 0);
        head.alarm = alarm_owner.map(|owner| Alarm { at_ms: 0, owner });
        if let Some(sender) = sender {
            let letter = Letter { to: ObjectName::new("b/to").unwrap(), class, arguments: None, message: Bytes::new() };
            head.outbox.push_back(QueuedLetter { number: 1, letter });
            head.owner = sender;
        }
        let content = shoal_stored::encode(&head).unwrap();
        let manifest = Manifest {
            bytes: content.len() as u64,
            etag: Etag("etag".into()),
            md5: None,
            format: Format::Bytes,
            modified_ms: 0,
            chunks: Vec::new(),
            inline: Some(content),
            reading: None,
        };
        let key = RegisterKey::Object(SystemRecord::ActorHead.name(name).unwrap());
        BackupRecord { key, value: shoal_stored::encode(&NameValue::object(manifest)).unwrap() }
    }

    #[tokio::test]
    async fn only_alarms_and_messages_that_belong_to_a_key_need_the_keys() {
        let key = Caller::Key(Arc::new(Key {
            id: KeyToken::of_random([0; 10], [0; SecretText::RANDOM_BYTES]).id(),
            name: "app".parse().unwrap(),
            rights: Rights { buckets: None, is_read_only: false, may_exec: true, is_admin: false },
            created_ms: 0,
            expires_ms: None,
        }));
        let records = vec![
            saved_actor("b/idle", None, None),
            saved_actor("b/keyless", Some(Caller::Owner), Some(Caller::Owner)),
            saved_actor("b/alarm", Some(key.clone()), None),
            saved_actor("b/sender", None, Some(key)),
        ];
        let found = actors_that_need_keys(&BackupFolder::Local("unused".into()), &[records]).await;
        assert_eq!(found.unwrap(), ["b/alarm", "b/sender"]);
    }
}
