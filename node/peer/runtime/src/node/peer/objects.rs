//! Objects and their versions.

use std::collections::BTreeSet;

use bytes::Bytes;
use futures::stream::BoxStream;
use shoal_cluster::common::client_load::ClientRequest;
use shoal_messages::ScanDetail;
use shoal_objects::metadata::conditional_write::{ConditionalWrite, PutCondition};
use shoal_objects::metadata::versions::NoncurrentVersion;
use shoal_objects::objects::put::PutOutcome;
use shoal_objects::objects::request::{ContentOptions, CopyVersion};
use shoal_types::{ChunkId, Error, Etag, Format, Manifest, ObjectEntry, ObjectName, RegisterPlace, RequestId, Result};

use super::Peer;
use crate::keys::scratch::caller_at;

impl Peer {
    /// Stores `body` under `name`. Returns when every live owner has each chunk synced
    /// and the name is written. Chunks that the owners have already are not sent again.
    /// After an error the name is unchanged, unless the error [is in
    /// doubt](Error::is_in_doubt): then the write may take effect.
    pub async fn put(
        &self,
        name: ObjectName,
        options: impl Into<ContentOptions>,
        conditional: impl Into<ConditionalWrite>,
        body: BoxStream<'static, Result<Bytes>>,
    ) -> Result<PutOutcome> {
        self.check_write("put", name.as_str())?;
        let _request = ClientRequest::begin(&self.services.node);
        self.services.objects.put(name, options.into(), self.scoped(conditional), body).await
    }

    /// Appends `body` to an object, or creates it: all of it or nothing, behind all
    /// that is there at that moment. A repeated append with the same `id` is made once.
    /// A source takes it as in [`Peer::append_rows`].
    ///
    /// # Errors
    /// [`Error::Conflict`] if it is not that `version`, or others were faster for too
    /// long; [`Error::Invalid`] if it would break the object's format.
    pub async fn append(
        &self,
        name: ObjectName,
        format: Option<Format>,
        id: RequestId,
        version: Option<Etag>,
        body: BoxStream<'static, Result<Bytes>>,
    ) -> Result<Manifest> {
        self.check_write("append", name.as_str())?;
        let _request = ClientRequest::begin(&self.services.node);
        let (target, id) = (self.services.objects.append_target(name.clone()).await?, self.caller.scoped(id));
        if !target.is_live() || version.is_some() {
            return self.services.objects.append(target, format, id, version, body).await;
        }
        let source = self.services.streams.require(&name).await?;
        self.services.streams.push(&name, &source, format, Some(id), body).await?;
        Ok(self.services.streams.read(&name).await.ok().flatten().unwrap_or(source).stand_in())
    }

    /// An id for an append whose client has none.
    pub fn new_append_id(&self) -> RequestId {
        let mut id = [0; 16];
        self.services.ports.rng.fill(&mut id);
        RequestId::from_bytes(id)
    }

    /// Gives the content of `from` the name `to` as well; no data moves. With a
    /// version, only if `from` has or had that one.
    ///
    /// # Errors
    /// [`Error::NotFound`] if there is no `from`, [`Error::Conflict`] if it has another
    /// version or the condition on `to` does not hold.
    pub async fn copy(
        &self,
        from: ObjectName,
        to: ObjectName,
        version: CopyVersion,
        conditional: impl Into<ConditionalWrite>,
    ) -> Result<Manifest> {
        self.check_read(from.as_str())?;
        self.check_write("copy", to.as_str())?;
        let _request = ClientRequest::begin(&self.services.node);
        self.services.objects.copy(&from.for_clients()?, &to.for_clients()?, &version, &self.scoped(conditional)).await
    }

    pub async fn stat(&self, name: ObjectName) -> Result<Manifest> {
        self.check_read(name.as_str())?;
        let _request = ClientRequest::begin(&self.services.node);
        self.services.metadata.require(&name).await
    }

    /// Whether a live member has each chunk of an object. Free for content inside the
    /// manifest, otherwise mostly a call to some of its owners.
    pub async fn is_whole(&self, manifest: &Manifest) -> Result<bool> {
        let _request = ClientRequest::begin(&self.services.node);
        let chunks: BTreeSet<ChunkId> = manifest.chunks.iter().map(|chunk| chunk.id).collect();
        Ok(chunks.is_empty() || self.services.chunks.all_available(chunks).await?)
    }

    /// The bytes of `range` (offset, length), verified, in order.
    pub async fn get(
        &self,
        name: ObjectName,
        range: Option<(u64, u64)>,
    ) -> Result<(Manifest, BoxStream<'static, Result<Bytes>>)> {
        self.check_read(name.as_str())?;
        let _request = ClientRequest::begin(&self.services.node);
        let manifest = self.services.metadata.require(&name).await?;
        manifest.require_object(name.as_str())?;
        let bytes = self.download(&manifest, range)?;
        Ok((manifest, bytes))
    }

    /// A verified chunk, from any holder. It needs no name and no quorum: one reachable
    /// holder is enough. `ChunkLost` if there is none.
    pub async fn chunk(&self, chunk: ChunkId) -> Result<Bytes> {
        if !self.caller.has_all_buckets() {
            let what = "a key for some buckets may not read chunks, which belong to no bucket";
            return Err(Error::forbidden(what, "read the object by its name"));
        }
        let _request = ClientRequest::begin(&self.services.node);
        Ok(self.services.chunks.read(chunk, None).await?.0)
    }

    /// Objects whose name begins with `prefix`, in byte order, after `after`; and
    /// whether there may be more. A key sees only its buckets.
    pub async fn list(&self, prefix: String, after: Option<String>, limit: u32) -> Result<(Vec<ObjectEntry>, bool)> {
        self.list_in(ScanDetail::Whole, prefix, after, limit).await
    }

    /// Like [`Peer::list`], but the [contents of small objects](Manifest::inline) may be missing, which is cheaper.
    pub async fn list_without_contents(
        &self,
        prefix: String,
        after: Option<String>,
        limit: u32,
    ) -> Result<(Vec<ObjectEntry>, bool)> {
        self.list_in(ScanDetail::WithoutContents, prefix, after, limit).await
    }

    async fn list_in(
        &self,
        detail: ScanDetail,
        prefix: String,
        after: Option<String>,
        limit: u32,
    ) -> Result<(Vec<ObjectEntry>, bool)> {
        let _request = ClientRequest::begin(&self.services.node);
        let caller = caller_at(&self.caller, &prefix);
        caller.prefixes_to_list(&prefix).inspect_err(|_| self.log_refusal("list", &prefix))?;
        self.services.jobs.files.list_for(&caller, detail, &prefix, after.as_deref(), limit).await
    }

    /// Removes a name; returns whether it existed, or was removed by this very request.
    ///
    /// # Errors
    /// [`Error::Conflict`] if it has another version.
    pub async fn remove(&self, name: ObjectName, conditional: impl Into<ConditionalWrite>) -> Result<bool> {
        self.check_write("remove", name.as_str())?;
        let _request = ClientRequest::begin(&self.services.node);
        self.remove_any(&name, &self.scoped(conditional), false).await
    }

    /// Removes a name with all of its versions; returns how many there were. Versions
    /// that others write meanwhile may stay.
    pub async fn purge(&self, name: ObjectName) -> Result<u64> {
        self.check_write("purge", name.as_str())?;
        let was_there = self.remove_any(&name, &PutCondition::Always.into(), true).await?;
        let versions = self.services.metadata.purge_versions(&name, None);
        let results = self.services.kept_results.purge_results(&name);
        if was_there {
            // Side by side, since each listing waits a while for a frozen peer.
            let (versions, results) = futures::future::join(versions, results).await;
            return results.and(Ok(1 + versions?));
        }
        let purged = versions.await?;
        if purged > 0 {
            results.await?;
        }
        Ok(purged)
    }

    /// Deletes the old versions of a name whose ETag begins with `version`; returns how
    /// many. The current version stays.
    pub async fn purge_version(&self, name: ObjectName, version: String) -> Result<u64> {
        self.check_write("purge a version", name.as_str())?;
        let purged = self.services.metadata.purge_versions(&name, Some(&version)).await?;
        if purged > 0 {
            self.services.kept_results.purge_results(&name).await?;
        }
        Ok(purged)
    }

    /// The version of a name whose ETag begins with `version`: the current one, or else
    /// the latest in its bucket's history.
    ///
    /// # Errors
    /// [`Error::NotFound`] if there is none, [`Error::Invalid`] if several ETags begin
    /// so.
    pub async fn stat_version(&self, name: ObjectName, version: String) -> Result<Manifest> {
        self.check_read(name.as_str())?;
        self.services.metadata.find_version(&name, &version).await
    }

    /// The bytes of a version; see [`Peer::stat_version`].
    pub async fn get_version(
        &self,
        name: ObjectName,
        version: String,
        range: Option<(u64, u64)>,
    ) -> Result<(Manifest, BoxStream<'static, Result<Bytes>>)> {
        self.check_read(name.as_str())?;
        let manifest = self.services.metadata.find_version(&name, &version).await?;
        manifest.require_object(name.as_str())?;
        let bytes = self.download(&manifest, range)?;
        Ok((manifest, bytes))
    }

    /// Old versions of objects whose name begins with `prefix`, by name, in no order of
    /// time, after `after`; and whether there may be more. One that is still current
    /// may be among them.
    pub async fn versions(
        &self,
        prefix: String,
        after: Option<RegisterPlace>,
        limit: u32,
    ) -> Result<(Vec<NoncurrentVersion>, bool)> {
        let prefixes = self.caller.prefixes_to_list(&prefix).inspect_err(|_| self.log_refusal("list", &prefix))?;
        let mut prefixes = prefixes.into_iter();
        while let Some(prefix) = prefixes.next() {
            let (versions, more) = self.services.metadata.list_versions(&prefix, after.clone(), limit).await?;
            if more || !versions.is_empty() {
                return Ok((versions, more || prefixes.len() > 0));
            }
        }
        Ok((Vec::new(), false))
    }
}
