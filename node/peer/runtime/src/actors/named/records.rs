//! Keeps heads, markers and code in the mesh's own bucket, which no key reaches.

use std::sync::Arc;
use std::sync::atomic::Ordering::Relaxed;

use bytes::{Bytes, BytesMut};
use futures::{StreamExt, TryStreamExt, stream};
use serde::{Deserialize, Serialize};
use shoal_actor::{ActorClass, Head, Marker};
use shoal_cluster::common::fault_injection::InjectedMemberBug;
use shoal_objects::metadata::conditional_write::PutCondition;
use shoal_objects::metadata::system_record::SystemRecord;
use shoal_stored::{Kind, Stored};
use shoal_types::{Error, Etag, Format, Manifest, ObjectEntry, ObjectName, Result};

use super::code_records::pin_id_of;
use super::{ActorRequest, ActorWork, NamedActors, no_actor};

/// A longer head is a chunk, which each turn leaves behind.
const INLINE_BYTES_MAX: usize = 64 << 10;

/// After so many bytes of such chunks, a host has the mesh collect them.
const GARBAGE_BYTES_MAX: usize = 512 << 20;

/// The manifests of code that a peer remembers.
const CODE_FILES_MAX: usize = 256;

const CODE_ID_BYTES_MAX: usize = 64;

const PAGE: u32 = 200;

/// A head as it was read or written.
pub(super) struct StoredHead {
    pub(super) head: Head,
    pub(super) etag: Etag,
    pub(super) bytes: usize,
}

/// The content of a marker: all that is needed to wake its actor.
#[derive(Serialize, Deserialize)]
struct MarkerRecord {
    marker: Marker,
    class: String,
    is_rust: bool,
}

impl Stored for MarkerRecord {
    const KIND: Kind = Kind::ActorMarker;
}

impl NamedActors {
    pub(super) async fn read_head(&self, name: &ObjectName) -> Result<Option<StoredHead>> {
        match self.metadata.read(&self.head_name(name)?).await? {
            Some(manifest) => self.decode_head(manifest).await.map(Some),
            None => Ok(None),
        }
    }

    pub(super) async fn decode_head(&self, manifest: Manifest) -> Result<StoredHead> {
        let bytes = self.objects.read(&manifest, None).try_collect::<BytesMut>().await?;
        Ok(StoredHead { head: shoal_stored::decode::<Head>(&bytes)?, etag: manifest.etag, bytes: bytes.len() })
    }

    pub(super) async fn is_current(&self, name: &ObjectName, known: &StoredHead) -> Result<bool> {
        Ok(self.metadata.read(&self.head_name(name)?).await?.is_some_and(|found| found.etag == known.etag))
    }

    /// Replaces a head, or its absence. Returns `None` if another was there.
    pub(super) async fn write_head(
        &self,
        name: &ObjectName,
        old: Option<&StoredHead>,
        head: Head,
    ) -> Result<Option<StoredHead>> {
        let (place, content) = (self.head_name(name)?, shoal_stored::encode(&head)?);
        let bytes = content.len();
        let growth = old.map_or(bytes, |old| head.state.len().saturating_sub(old.head.state.len()));
        let _charge = if growth > 0 { self.objects.charge(&place, false, growth as u64).await? } else { None };
        let condition = match old {
            _ if self.has_member_bug(InjectedMemberBug::OverwritesActors) => PutCondition::Always,
            Some(old) => PutCondition::IfMatch(old.etag.clone()),
            None => PutCondition::IfAbsent,
        };
        Ok(self.put_head(name, content, condition).await?.map(|etag| StoredHead { head, etag, bytes }))
    }

    /// Returns `None` if the condition does not hold.
    pub(super) async fn put_head(
        &self,
        name: &ObjectName,
        head: Bytes,
        condition: PutCondition,
    ) -> Result<Option<Etag>> {
        let place = self.head_name(name)?;
        if head.len() > INLINE_BYTES_MAX {
            self.count_garbage(head.len());
        }
        let stored = self.objects.store_unnamed_inline(&place, head, INLINE_BYTES_MAX).await?;
        match self.objects.name_if(&place, &stored.content, condition).await {
            Ok(()) => Ok(Some(stored.content.etag.clone())),
            Err(error @ (Error::Conflict { .. } | Error::NotFound { .. })) if !error.is_in_doubt() => Ok(None),
            Err(error) => Err(error),
        }
    }

    pub(super) fn count_garbage(&self, bytes: usize) {
        if self.garbage_bytes.fetch_add(bytes, Relaxed) > GARBAGE_BYTES_MAX {
            self.garbage_bytes.store(0, Relaxed);
            self.gc.relieve_disk();
        }
    }

    /// Reads the heads whose names begin with the prefix, for as long as `visit` returns true.
    pub(super) async fn visit_heads(
        &self,
        prefix: &str,
        mut visit: impl FnMut(ObjectName, Head) -> bool + Send,
    ) -> Result<()> {
        let prefix = format!("{}{prefix}", SystemRecord::ActorHead.prefix());
        let mut after: Option<String> = None;
        loop {
            let (heads, has_more) = self.metadata.list_system(&prefix, after.as_deref(), PAGE).await?;
            after = heads.last().map(|entry| entry.name.to_string());
            for ObjectEntry { name, manifest, .. } in heads {
                if !visit(ObjectName::new(actor_of(&name))?, self.decode_head(manifest).await?.head) {
                    return Ok(());
                }
            }
            match (has_more, &after) {
                (false, _) => return Ok(()),
                (true, None) => return Err(self.not_ready("the list of actors is incomplete")),
                (true, Some(_)) => {}
            }
        }
    }

    /// Deletes an actor with its state, its alarm, and the letters that it has not sent.
    pub(crate) async fn remove_named_actor(self: &Arc<Self>, name: &ObjectName) -> Result<()> {
        let place = self.head_name(name)?;
        self.metadata.read(&place).await?.ok_or_else(|| no_actor(name))?;
        self.metadata.remove(&place, &PutCondition::Always.into(), true).await?;
        self.collect_code_soon(name.bucket());
        Ok(())
    }

    /// Gives a head that is about to be written a marker, unless it has one that is due early enough.
    pub(super) async fn mark_if_due(&self, name: &ObjectName, head: &mut Head) -> Result<()> {
        if let Some(due_ms) = head.due_ms(true).filter(|due_ms| head.marker.is_none_or(|it| it.due_ms > *due_ms)) {
            head.marker = Some(self.write_marker(name, &head.class, due_ms).await?);
        }
        Ok(())
    }

    pub(super) async fn write_marker(&self, name: &ObjectName, class: &ActorClass, due_ms: u64) -> Result<Marker> {
        let marker = Marker { due_ms, nonce: self.random() };
        let request = ActorRequest::new(name.clone(), class, ActorWork::Calls(Default::default()));
        let (place, content) = (
            marker_name(name, marker)?,
            shoal_stored::encode(&MarkerRecord { marker, class: request.class, is_rust: request.is_rust })?,
        );
        let stored = self.objects.store_unnamed_record(&place, content).await?;
        self.objects.name(&place, &stored.content).await.map(|()| marker)
    }

    /// One that stays is removed by the waker.
    pub(super) async fn remove_marker(&self, name: &ObjectName, marker: Marker) {
        let remove =
            async { self.metadata.remove(&marker_name(name, marker)?, &PutCondition::Always.into(), true).await };
        if let Err(error) = remove.await {
            tracing::debug!(%error, actor = %name, "the marker of an actor could not be removed");
        }
    }

    /// Stores a file of code, unless the bucket has one with that id.
    pub(crate) async fn put_actor_code(&self, bucket: &str, id: &str, code: Bytes) -> Result<()> {
        let (name, body) = (code_name(bucket, id)?, stream::iter([Ok(code)]).boxed());
        // The actor that is to use it follows at once.
        self.hold_briefly(Arc::new(self.gc.holds.hold(vec![pin_id_of(&name)])));
        match self.objects.put(name, Format::Bytes.into(), PutCondition::IfAbsent.into(), body).await {
            Ok(_) => Ok(()),
            Err(error @ Error::Conflict { .. }) if !error.is_in_doubt() => Ok(()),
            Err(error) => Err(error),
        }
    }

    pub(super) async fn actor_code(&self, bucket: &str, id: &str) -> Result<Manifest> {
        let name = code_name(bucket, id)?;
        if let Some(known) = self.code_files.lock().get(&name) {
            return Ok(known.clone());
        }
        let manifest = self.metadata.read(&name).await?.ok_or_else(|| no_code(bucket, id))?;
        let mut known = self.code_files.lock();
        if known.len() >= CODE_FILES_MAX {
            known.clear();
        }
        known.insert(name, manifest.clone());
        Ok(manifest)
    }

    pub(super) fn head_name(&self, name: &ObjectName) -> Result<ObjectName> {
        self.require_mesh()?;
        SystemRecord::ActorHead.name(name)
    }

    pub(super) fn require_mesh(&self) -> Result<()> {
        if !self.jobs.records.keeps_records() {
            return Err(Error::invalid("named actors need a mesh", "start a peer with: shoal up -d --allow-exec"));
        }
        self.require_layout().map(drop)
    }
}

/// Returns the name of the actor whose head has this name.
pub(super) fn actor_of(head: &ObjectName) -> &str {
    SystemRecord::of(head).map_or("", |(_, actor)| actor)
}

pub(super) fn no_code(bucket: &str, id: &str) -> Error {
    Error::not_found(format!("the bucket '{bucket}' has no code '{id}'"), "store it first")
}

/// Reads a listed marker, and the request that wakes its actor.
pub(super) fn read_marker(entry: &ObjectEntry) -> Option<(Marker, ActorRequest)> {
    let name = ObjectName::new(entry.name.key().splitn(4, '/').nth(3)?).ok()?;
    let MarkerRecord { marker, class, is_rust } = shoal_stored::decode(entry.manifest.inline.as_ref()?).ok()?;
    let work = ActorWork::Calls(Default::default());
    Some((marker, ActorRequest { name, class, is_rust, creation: None, work, files: None }))
}

/// The name begins with the time, so a listing gives the earliest first.
fn marker_name(name: &ObjectName, Marker { due_ms, nonce }: Marker) -> Result<ObjectName> {
    SystemRecord::ActorMarker.name(format_args!("{due_ms:020}/{nonce:x}/{name}"))
}

pub(super) fn code_name(bucket: &str, id: &str) -> Result<ObjectName> {
    if !(1..=CODE_ID_BYTES_MAX).contains(&id.len()) || !id.bytes().all(|byte| byte.is_ascii_alphanumeric()) {
        return Err(Error::invalid(format!("the id of code has 1 to {CODE_ID_BYTES_MAX} letters and digits"), ""));
    }
    SystemRecord::ActorCode.name(format_args!("{bucket}/{id}"))
}
