//! Objects as S3 and WebHDFS have them: with attributes, folder markers and any bytes.

use bytes::Bytes;
use futures::StreamExt;
use futures::future::BoxFuture;
use futures::stream::{self, BoxStream};
use shoal_cluster::common::client_load::ClientRequest;
use shoal_objects::metadata::conditional_write::{ConditionalWrite, PutCondition};
use shoal_objects::objects::read::Block;
use shoal_objects::objects::request::ContentOptions;
use shoal_objects::objects::staged::StagedObject;
use shoal_types::{
    Attributes, BucketName, Error, ListPage, ListQuery, Manifest, ObjectEntry, ObjectName, Result, StoredObject,
};

use super::Peer;

/// Names that are removed at the same time, and so share their syncs.
const REMOVED_AT_ONCE: usize = 32;

impl Peer {
    /// The object of a name, if it has one. A live name has none.
    pub async fn find_object(&self, name: &ObjectName) -> Result<Option<StoredObject>> {
        self.check_read(name.as_str())?;
        let _request = ClientRequest::begin(&self.services.node);
        Ok(self.services.metadata.find_object(name).await?.filter(|it| it.manifest.live_kind().is_none()))
    }

    /// Like [`Peer::stat_version`], with the attributes of that version.
    pub async fn find_object_version(&self, name: &ObjectName, version: &str) -> Result<StoredObject> {
        self.check_read(name.as_str())?;
        let object = self.services.metadata.find_object_version(name, version).await?;
        object.manifest.require_object(name.as_str())?;
        Ok(object)
    }

    /// The bytes of `range` (offset, length) of an object that was found just before.
    pub fn read_object(
        &self,
        object: &StoredObject,
        range: Option<(u64, u64)>,
    ) -> Result<BoxStream<'static, Result<Bytes>>> {
        self.check_read(object.name.as_str())?;
        self.download(&object.manifest, range)
    }

    /// Stores any bytes for a name, which is unchanged until [`Peer::commit`]. They are cut by
    /// their format if they have it. Of a put that is not committed nothing is left.
    pub async fn stage(
        &self,
        name: ObjectName,
        options: impl Into<ContentOptions>,
        body: BoxStream<'static, Result<Bytes>>,
    ) -> Result<StagedObject> {
        self.check_write("put", name.as_str())?;
        let _request = ClientRequest::begin(&self.services.node);
        self.services.objects.stage(name, options.into(), body).await
    }

    /// Gives staged bytes their name and their attributes. Fails as [`Peer::put`] does.
    pub async fn commit(
        &self,
        staged: StagedObject,
        given: Attributes,
        conditional: impl Into<ConditionalWrite>,
    ) -> Result<StoredObject> {
        self.caller.check_write(staged.name().as_str())?;
        let _request = ClientRequest::begin(&self.services.node);
        self.services.objects.commit(staged, given, &self.scoped(conditional)).await
    }

    /// Puts the [marker](ObjectName::of_key) of a folder, unless it is there.
    pub async fn make_folder(&self, marker: ObjectName) -> Result<()> {
        self.check_write("put", marker.as_str())?;
        let _request = ClientRequest::begin(&self.services.node);
        self.services.objects.make_folder(marker).await
    }

    /// Copies an object that was found just before, also onto itself, with the attributes that
    /// are `given` in place of its own. No data moves, unless the new name says another text format.
    pub async fn copy_object(
        &self,
        from: &StoredObject,
        to: ObjectName,
        given: Option<Attributes>,
        conditional: impl Into<ConditionalWrite>,
    ) -> Result<StoredObject> {
        self.check_read(from.name.as_str())?;
        self.check_write("copy", to.as_str())?;
        let _request = ClientRequest::begin(&self.services.node);
        self.services.objects.copy_object(from, to, given, &self.scoped(conditional)).await
    }

    /// Gives an object another name, if the condition on that name holds. It is a copy and a
    /// removal, so for a moment both names exist. Of several renames of one object, one succeeds.
    pub async fn rename(&self, from: &ObjectName, to: ObjectName, condition: PutCondition) -> Result<StoredObject> {
        self.check_write("rename", from.as_str())?;
        self.check_write("copy", to.as_str())?;
        let _request = ClientRequest::begin(&self.services.node);
        self.services.objects.rename(from, to, condition).await
    }

    /// Runs `work` while no other rename from or to this folder does, at any peer. The folder is `BUCKET/PREFIX`.
    pub async fn lock_folder<'a, T: Send + 'a>(&'a self, folder: &str, work: BoxFuture<'a, Result<T>>) -> Result<T> {
        self.caller.check_write(folder)?;
        self.services.objects.while_locked(format!("a rename of the folder '{folder}'"), work).await
    }

    /// Changes the attributes of an object, which keeps its ETag and its time. `edit` may be
    /// called again, with newer attributes.
    pub async fn change_attributes(
        &self,
        name: &ObjectName,
        edit: impl Fn(&mut Attributes) + Send + Sync,
    ) -> Result<StoredObject> {
        self.check_write("change attributes", name.as_str())?;
        let _request = ClientRequest::begin(&self.services.node);
        self.services.metadata.change_attributes(name, edit).await
    }

    /// Like [`Peer::append`] for any bytes, such as the pieces of a Parquet file.
    pub async fn append_bytes(&self, name: ObjectName, body: BoxStream<'static, Result<Bytes>>) -> Result<Manifest> {
        self.check_write("append", name.as_str())?;
        let _request = ClientRequest::begin(&self.services.node);
        self.services.objects.append_bytes(name, self.new_append_id(), body).await
    }

    /// Like [`Peer::remove`], but it refuses a live name, which that would drop.
    pub async fn remove_object(&self, name: ObjectName, conditional: impl Into<ConditionalWrite>) -> Result<bool> {
        self.check_write("remove", name.as_str())?;
        let _request = ClientRequest::begin(&self.services.node);
        self.services.metadata.remove(&name, &self.scoped(conditional), false).await
    }

    /// Removes objects, each by itself; for each, in order, whether it existed.
    pub async fn remove_many(&self, names: Vec<ObjectName>) -> Vec<Result<bool>> {
        stream::iter(names)
            .map(|name| self.remove_object(name, PutCondition::Always))
            .buffered(REMOVED_AT_ONCE)
            .collect()
            .await
    }

    /// A page of the keys of a bucket, with folder markers. Its cost does not grow with the bucket.
    pub async fn list_objects(&self, bucket: &BucketName, query: &ListQuery) -> Result<ListPage> {
        self.check_read(bucket.for_clients()?.as_str())?;
        let _request = ClientRequest::begin(&self.services.node);
        self.services.jobs.files.list_keys(bucket, query).await
    }

    /// Like [`Peer::list`], for the folder markers that it leaves out. `prefix` begins with a bucket.
    pub async fn list_markers(
        &self,
        prefix: &str,
        after: Option<&str>,
        limit: u32,
    ) -> Result<(Vec<ObjectEntry>, bool)> {
        let Some((bucket, _)) = prefix.split_once('/') else {
            return Err(Error::invalid("folder markers are listed within a bucket", "begin the prefix with BUCKET/"));
        };
        self.check_read(bucket)?;
        let _request = ClientRequest::begin(&self.services.node);
        self.services.metadata.list_markers(prefix, after, limit).await
    }

    /// The blocks of an object in order, with the peers that own them.
    pub async fn locate(&self, object: &StoredObject) -> Result<Vec<Block>> {
        self.check_read(object.name.as_str())?;
        self.services.objects.locate(object).await
    }
}
