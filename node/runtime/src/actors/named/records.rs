//! Keeps heads, markers and code in the mesh's own bucket, which no key reaches.

use std::sync::Arc;
use std::sync::atomic::Ordering::Relaxed;

use bytes::{Bytes, BytesMut};
use futures::{StreamExt, TryStreamExt, stream};
use shoal_actor::{ActorClass, Head, Marker};
use shoal_cluster::common::fault_injection::InjectedMemberBug;
use shoal_cluster::common::lock;
use shoal_objects::metadata::conditional_write::PutCondition;
use shoal_objects::objects::quota::{ACTOR_CODE, ACTORS};
use shoal_types::{Error, Etag, Format, Manifest, ObjectEntry, ObjectName, Result, wire};

use super::{ActorRequest, ActorWork, NamedActors, no_actor};

/// A marker is `DUE/NONCE/NAME` in this folder, so a listing gives the earliest first.
pub(super) const MARKERS: &str = "actor-markers/";

/// A longer head is a chunk, which each turn leaves behind.
const INLINE_BYTES_MAX: usize = 64 << 10;

/// After so many bytes of such chunks, a host has the mesh collect them.
const GARBAGE_BYTES_MAX: usize = 512 << 20;

/// The manifests of code that a peer remembers.
const CODE_FILES_MAX: usize = 256;

const CODE_ID_BYTES_MAX: usize = 64;

/// A head as it was read or written.
pub(super) struct StoredHead {
    pub(super) head: Head,
    pub(super) etag: Etag,
    pub(super) bytes: usize,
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
        Ok(StoredHead { head: Head::decode(&bytes)?, etag: manifest.etag, bytes: bytes.len() })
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
        let (place, content) = (self.head_name(name)?, head.encode()?);
        let bytes = content.len();
        let growth = old.map_or(bytes, |old| head.state.len().saturating_sub(old.head.state.len()));
        let _charge = if growth > 0 { self.objects.charge(&place, false, growth as u64).await? } else { None };
        let stored = self.objects.store_unnamed_inline(&place, content, INLINE_BYTES_MAX).await?;
        let condition = match old {
            _ if self.has_member_bug(InjectedMemberBug::OverwritesActors) => PutCondition::Always,
            Some(old) => PutCondition::IfMatch(old.etag.clone()),
            None => PutCondition::IfAbsent,
        };
        let garbage = &self.garbage_bytes;
        if bytes > INLINE_BYTES_MAX && garbage.fetch_add(bytes, Relaxed) > GARBAGE_BYTES_MAX {
            garbage.store(0, Relaxed);
            self.gc.relieve_disk();
        }
        match self.objects.name_if(&place, &stored.content, condition).await {
            Ok(()) => Ok(Some(StoredHead { head, etag: stored.content.etag.clone(), bytes })),
            Err(error @ (Error::Conflict { .. } | Error::NotFound { .. })) if !error.is_in_doubt() => Ok(None),
            Err(error) => Err(error),
        }
    }

    /// Deletes an actor with its state, its alarm, and the letters that it has not sent.
    pub(crate) async fn remove_named_actor(self: &Arc<Self>, name: &ObjectName) -> Result<()> {
        let place = self.head_name(name)?;
        let manifest = self.metadata.read(&place).await?.ok_or_else(|| no_actor(name))?;
        self.metadata.remove(&place, &PutCondition::Always.into(), true).await?;
        let head = manifest.inline.and_then(|bytes| Head::decode(&bytes).ok());
        if head.is_none_or(|head| head.shipped_code().next().is_some()) {
            self.collect_code_soon(name.bucket());
        }
        Ok(())
    }

    pub(super) async fn write_marker(&self, name: &ObjectName, class: &ActorClass, due_ms: u64) -> Result<Marker> {
        let marker = Marker { due_ms, nonce: self.random() };
        let request = ActorRequest::new(name.clone(), class, ActorWork::Calls(Default::default()));
        let (place, content) = (marker_name(name, marker)?, wire::encode(&(marker, request.class, request.is_rust))?);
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
        match self.objects.put(name, Format::Bytes.into(), None, PutCondition::IfAbsent.into(), body).await {
            Ok(_) => Ok(()),
            Err(error @ Error::Conflict { .. }) if !error.is_in_doubt() => Ok(()),
            Err(error) => Err(error),
        }
    }

    pub(super) async fn actor_code(&self, bucket: &str, id: &str) -> Result<Manifest> {
        let name = code_name(bucket, id)?;
        if let Some(known) = lock(&self.code_files).get(&name) {
            return Ok(known.clone());
        }
        let missing = || Error::not_found(format!("the bucket '{bucket}' has no code '{id}'"), "store it first");
        let manifest = self.metadata.read(&name).await?.ok_or_else(missing)?;
        let mut known = lock(&self.code_files);
        if known.len() >= CODE_FILES_MAX {
            known.clear();
        }
        known.insert(name, manifest.clone());
        Ok(manifest)
    }

    fn head_name(&self, name: &ObjectName) -> Result<ObjectName> {
        if !self.jobs.keeps_records() {
            return Err(Error::invalid("named actors need a mesh", "start a peer with: shoal up -d --allow-exec"));
        }
        self.require_layout()?;
        ObjectName::system(&format!("{ACTORS}{name}"))
    }
}

/// Reads a listed marker, and the request that wakes its actor.
pub(super) fn read_marker(entry: &ObjectEntry) -> Option<(Marker, ActorRequest)> {
    let name = ObjectName::new(entry.name.key().splitn(4, '/').nth(3)?).ok()?;
    let (marker, class, is_rust) = wire::decode(entry.manifest.inline.as_ref()?).ok()?;
    let work = ActorWork::Calls(Default::default());
    Some((marker, ActorRequest { name, class, is_rust, creation: None, work, files: None }))
}

fn marker_name(name: &ObjectName, Marker { due_ms, nonce }: Marker) -> Result<ObjectName> {
    ObjectName::system(&format!("{MARKERS}{due_ms:020}/{nonce:x}/{name}"))
}

fn code_name(bucket: &str, id: &str) -> Result<ObjectName> {
    if !(1..=CODE_ID_BYTES_MAX).contains(&id.len()) || !id.bytes().all(|byte| byte.is_ascii_alphanumeric()) {
        return Err(Error::invalid(format!("the id of code has 1 to {CODE_ID_BYTES_MAX} letters and digits"), ""));
    }
    ObjectName::system(&format!("{ACTOR_CODE}{bucket}/{id}"))
}
