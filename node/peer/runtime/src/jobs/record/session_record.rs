//! Stores the sessions of front ends in the mesh's own bucket, so that they outlive their peers.
//!
//! A session has a head, which changes by compare-and-set and expires, and immutable parts, which go with the head.
//! See `docs/design/spark-sessions.md`.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use bytes::{Bytes, BytesMut};
use futures::{StreamExt, TryStreamExt, stream};
use shoal_objects::metadata::conditional_write::PutCondition;
use shoal_objects::metadata::system_record::SystemRecord;
use shoal_types::{Caller, Error, Etag, Format, Manifest, ObjectEntry, ObjectName, Result, wire};

use crate::jobs::record::{Records, UNTIL, listed_expiry};

const HEADS: &str = SystemRecord::Session.prefix();
const PARTS: &str = SystemRecord::SessionPart.prefix();

/// The place of one session of one key. Its front end bounds what it stores there.
#[derive(Clone)]
pub struct SessionRecord {
    records: Arc<Records>,
    key: String,
}

impl SessionRecord {
    /// Returns the version of the head. It begins with the label of its write.
    pub async fn version(&self) -> Result<Option<Etag>> {
        Ok(self.records.metadata.read(&self.head()?).await?.map(|manifest| manifest.etag))
    }

    pub async fn read(&self) -> Result<Option<(Etag, Bytes)>> {
        let Some(manifest) = self.records.metadata.read(&self.head()?).await? else { return Ok(None) };
        Ok(Some((manifest.etag.clone(), self.content(&manifest).await?)))
    }

    /// Replaces a version of the head, or its absence. Returns the new version, or `None` if another was there.
    pub async fn replace(&self, old: Option<Etag>, label: &str, head: Bytes, keep: Duration) -> Result<Option<Etag>> {
        let (name, until_ms) = (self.head()?, self.records.node.ports.clock.wall_ms() + keep.as_millis() as u64);
        let mut stored = self.records.objects.store_unnamed_record(&name, head).await?;
        stored.content.etag = Etag(format!("{label}-{}{UNTIL}{until_ms}", stored.content.etag));
        let condition = old.map_or(PutCondition::IfAbsent, PutCondition::IfMatch);
        match self.records.objects.name_if(&name, &stored.content, condition).await {
            Ok(()) => Ok(Some(stored.content.etag.clone())),
            Err(Error::Conflict { .. } | Error::NotFound { .. }) => Ok(None),
            Err(error) => Err(error),
        }
    }

    /// Deletes this version of the head.
    pub async fn remove(&self, version: Etag) -> Result<()> {
        self.records.metadata.remove(&self.head()?, &PutCondition::IfMatch(version).into(), true).await.map(drop)
    }

    /// Stores a part. The head must exist.
    pub async fn put_part(&self, id: u128, bytes: Bytes) -> Result<()> {
        let (name, body) = (self.part(id)?, stream::iter([Ok(bytes)]).boxed());
        self.records.objects.put(name, Format::Bytes.into(), PutCondition::Always.into(), body).await.map(drop)
    }

    pub async fn read_part(&self, id: u128) -> Result<Option<Bytes>> {
        let Some(manifest) = self.records.metadata.read(&self.part(id)?).await? else { return Ok(None) };
        self.content(&manifest).await.map(Some)
    }

    pub async fn remove_part(&self, id: u128) -> Result<()> {
        self.records.metadata.remove(&self.part(id)?, &PutCondition::Always.into(), true).await.map(drop)
    }

    async fn content(&self, manifest: &Manifest) -> Result<Bytes> {
        Ok(self.records.objects.read(manifest, None).try_collect::<BytesMut>().await?.freeze())
    }

    fn head(&self) -> Result<ObjectName> {
        self.records.node.require_layout()?;
        ObjectName::system(&format!("{HEADS}{}", self.key))
    }

    fn part(&self, id: u128) -> Result<ObjectName> {
        ObjectName::system(&format!("{PARTS}{}/{id:032x}", self.key))
    }
}

impl Records {
    pub(crate) fn session_record(self: &Arc<Self>, caller: &Caller, name: &[&str]) -> Result<Option<SessionRecord>> {
        let key = blake3::hash(&wire::encode(&(caller.key().map(|key| key.id), name))?).to_string();
        Ok(self.keeps_records().then(|| SessionRecord { records: self.clone(), key }))
    }

    /// Deletes the heads that have expired, and the parts that have no head.
    pub(crate) async fn sweep_sessions(&self) -> Result<()> {
        let key_in = |entry: &ObjectEntry| entry.name.key().split('/').nth(1).unwrap_or_default().to_owned();
        // A part is stored after its head, so it is listed before.
        let parts = self.list_system(PARTS).await?;
        let (mut kept, now_ms) = (BTreeSet::new(), self.node.time.expiry_ms());
        for head in self.list_system(HEADS).await? {
            if listed_expiry(&head.manifest).is_some_and(|until| until <= now_ms) {
                self.metadata.remove_listed(&head).await?;
                if self.metadata.read(&head.name).await?.is_none() {
                    continue;
                }
            }
            kept.insert(key_in(&head));
        }
        for part in parts {
            if !kept.contains(&key_in(&part)) {
                self.metadata.remove_listed(&part).await?;
            }
        }
        Ok(())
    }
}
