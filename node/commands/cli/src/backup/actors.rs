//! Reads the heads of named actors in a snapshot. See docs/design/actors.md.

use std::collections::BTreeSet;

use bytes::{Bytes, BytesMut};
use shoal_actor::Head;
use shoal_gateway::Client;
use shoal_runtime::{BackupRecord, SystemRecord};
use shoal_types::{Caller, ChunkId, KeyId, NameValue, RegisterKey};

use super::folder::BackupFolder;
use super::persistently;
use super::snapshot::SavedKeys;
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

/// The keys under which the alarms, unsent messages and jobs of saved actors run.
#[derive(Default)]
pub(crate) struct ActorKeys {
    /// The actors with work of a key that was still valid.
    pub(crate) actors: Vec<String>,
    pub(crate) revoked: Vec<KeyId>,
}

pub(crate) async fn find_actor_keys(
    folder: &BackupFolder,
    steps: &[Vec<BackupRecord>],
    keys: &SavedKeys,
) -> Result<ActorKeys, Failure> {
    let (mut actors, mut revoked) = (Vec::new(), BTreeSet::new());
    for record in steps.iter().flatten() {
        let Some(name) = actor_name(&record.key) else { continue };
        let Some(head) = read_head(record, async |id| folder.read_chunk(id).await).await? else { continue };
        let (ended, valid): (Vec<_>, Vec<_>) =
            head.work_owners().filter_map(Caller::key).partition(|key| keys.is_valid(key) == Some(false));
        revoked.extend(ended.iter().map(|key| key.id));
        actors.extend((!valid.is_empty()).then(|| name.to_owned()));
    }
    Ok(ActorKeys { actors, revoked: revoked.into_iter().collect() })
}

/// Returns the prefixes to pause, given those that were `paused` in the snapshot, and that of the restored actors.
pub(crate) fn pauses_within<'a>(paused: &'a [String], restored: &'a str) -> impl Iterator<Item = &'a str> {
    paused.iter().filter_map(move |paused| match paused.starts_with(restored) {
        true => Some(paused.as_str()),
        false => restored.starts_with(paused).then_some(restored),
    })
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
    use shoal_types::{Etag, Format, Key, KeyToken, Manifest, ObjectName, Rights, SecretText};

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
            id: KeyToken::of_random([1; 10], [0; SecretText::RANDOM_BYTES]).id(),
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
        let (folder, steps) = (BackupFolder::Local("unused".into()), [records]);
        let found = find_actor_keys(&folder, &steps, &SavedKeys::default()).await.unwrap();
        assert_eq!((found.actors, found.revoked.len()), (vec!["b/alarm".into(), "b/sender".into()], 0));
        let found = find_actor_keys(&folder, &steps, &SavedKeys(Some(BTreeSet::new()))).await.unwrap();
        assert_eq!((found.actors.len(), found.revoked.len()), (0, 1));
    }
}
