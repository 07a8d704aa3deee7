//! Creates and reads broadcast values and cached datasets.

use futures::stream::{self, BoxStream};
use futures::{StreamExt, TryStreamExt};
use shoal_tasks::{
    Broadcast, BroadcastObject, Cached, CachedPartition, Counters, EncodedRows, EncodedValue, FromObject, Handle,
    Pipeline, Submission, TaskRequest, Value,
};
use shoal_types::{Error, ObjectName, Result};

use crate::Mesh;

impl Mesh {
    /// Stores a copy of a value, which each peer then fetches and decodes at most once.
    ///
    /// The value is serialized on the calling thread. If it has over 4 KiB, this costs one replicated write.
    ///
    /// # Errors
    /// If the value cannot be serialized and read back, or the broadcast values in use exceed half of a peer's memory.
    pub async fn broadcast<T: Value + Sync>(&self, value: &T) -> Result<Broadcast<T>> {
        let store = self.compute.handles();
        let encoded = EncodedValue::new(value, store)?;
        self.parts.retry(|| encoded.broadcast(store)).await
    }

    /// Broadcasts the present version of an object. Replacing or removing the object later does not affect the handle.
    ///
    /// # Errors
    /// If the object does not exist, does not fit into memory, or is refused by [`FromObject::from_object`].
    pub async fn broadcast_object<T: FromObject>(&self, name: &str) -> Result<BroadcastObject<T>> {
        let name = ObjectName::new(name)?.for_clients()?;
        let broadcast = || async {
            let object = self.peer.stat(name.clone()).await.map_err(|error| match error {
                error @ Error::NotFound { .. } => error.with_hint("see what there is with Mesh::list"),
                other => other,
            })?;
            object.require_object(name.as_str())?;
            self.compute.handles().broadcast_object(object).await
        };
        self.parts.retry(broadcast).await
    }

    /// Runs a pipeline, and keeps its rows in the mesh for later jobs. They do not pass through this program.
    ///
    /// The rows are a snapshot: later changes of the pipeline's sources do not affect them.
    ///
    /// # Errors
    /// Those of [`Mesh::run`].
    pub async fn cache<A: Value, T: Value>(&self, pipeline: Pipeline<A, T>, arguments: A) -> Result<Cached<T>> {
        Ok(self.cache_counted(pipeline, arguments).await?.0)
    }

    /// Like [`Mesh::cache`], and also returns the pipeline's counters. A loop can test them for convergence.
    pub async fn cache_counted<A: Value, T: Value>(
        &self,
        pipeline: Pipeline<A, T>,
        arguments: A,
    ) -> Result<(Cached<T>, Counters)> {
        let request = TaskRequest::caching(pipeline, arguments)?.numbered(&mut self.parts.runs.lock());
        let cache = || async {
            let (partitions, counters) = Submission::new(&self.peer, Ok(request.clone())).await?.counted().await?;
            Ok((self.compute.handles().cache_partitions(partitions).await?, counters))
        };
        self.parts.retry(cache).await
    }

    /// Keeps values of this program in the mesh for later jobs. Only a few megabytes are in memory at a time.
    pub async fn cache_values<T: Value>(&self, values: impl IntoIterator<Item = T>) -> Result<Cached<T>> {
        let store = self.compute.handles();
        let mut values = values.into_iter().fuse();
        let mut written = CachedPartition::default();
        while let Some(encoded) = EncodedRows::take(&mut values)? {
            written.append(self.parts.retry(|| encoded.write(store)).await?);
        }
        self.parts.retry(|| store.cache_rows(&written)).await
    }

    /// Returns all rows of a cached dataset in their order.
    pub async fn collect<T: Value>(&self, cached: &Cached<T>) -> Result<Vec<T>> {
        self.stream(cached).try_collect().await
    }

    /// Streams the rows of a cached dataset in their order. Only a few megabytes are in memory at a time.
    pub fn stream<T: Value>(&self, cached: &Cached<T>) -> BoxStream<'_, Result<T>> {
        let blocks = stream::try_unfold((cached.clone(), 0), move |(cached, number)| async move {
            let rows = self.parts.retry(|| self.compute.handles().read_block(&cached, number)).await?;
            Result::<_>::Ok(rows.map(|rows| (stream::iter(rows).map(Ok), (cached, number + 1))))
        });
        blocks.try_flatten().boxed()
    }

    /// Turns a deserialized handle into one that keeps its data alive, and whose `get` works in this program.
    ///
    /// # Errors
    /// [`Error::NotFound`] if the handle has expired.
    pub async fn adopt<H: Handle>(&self, handle: &H) -> Result<H> {
        self.parts.retry(|| handle.adopt(self.compute.handles())).await
    }

    /// The estimated memory that broadcast values and cached rows take on this peer.
    pub fn cached_bytes(&self) -> u64 {
        self.compute.handles().decoded_bytes()
    }
}
