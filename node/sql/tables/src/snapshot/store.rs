//! A read-only object store over the snapshots of a plan.

use std::collections::HashMap;
use std::fmt;
use std::ops::Range;
use std::sync::Arc;

use async_trait::async_trait;
use bytes::Bytes;
use futures::stream::{self, BoxStream, StreamExt, TryStreamExt};
use object_store::path::Path;
use object_store::{
    CopyOptions, GetOptions, GetResult, GetResultPayload, ListResult, MultipartUpload, ObjectMeta, ObjectStore,
    PutMultipartOptions, PutOptions, PutPayload, PutResult, coalesce_ranges,
};
use parking_lot::Mutex;
use shoal_types::{ChunkId, Error, Result};

use super::read_ahead::{ReadAhead, coalesce};
use super::{ByteSource, FileSnapshot, ScanCounters, SnapshotSource};

/// The URL under which plans find snapshots. The path is the snapshot's key.
pub const STORE_URL: &str = "shoal://pins";

/// Chunks up to this size are always read whole, since verifying their hash needs all their bytes anyway.
const WHOLE_CHUNK_BYTES_MAX: u32 = 1 << 20;

/// Ranges closer than this are merged into one read.
const COALESCE_BYTES: u64 = 64 << 10;

/// The ranges of a remote file that one reader requests at the same time.
const REQUESTS_AT_ONCE: usize = 16;

/// A read of at most so many last bytes asks for the length of a footer.
const TRAILER_BYTES_MAX: u64 = 16;

/// Whole chunks are cached up to this many bytes, for a reader that returns for other columns of the same row group.
const CHUNK_CACHE_BYTES: usize = 32 << 20;

/// Presents a plan's snapshots to DataFusion's readers as an object store.
///
/// Byte ranges become reads of chunks. It lives as long as one task, or the
/// planning of one query.
pub struct SnapshotStore {
    snapshots: Arc<HashMap<String, Arc<FileSnapshot>>>,
    source: ByteSource,
    counters: Arc<ScanCounters>,
    chunks: Mutex<Vec<(ChunkId, Bytes)>>,
    ahead: ReadAhead,
    /// The member of a zip that was last unpacked, by its key.
    unpacked: tokio::sync::Mutex<Option<(String, Bytes)>>,
    /// Whether the query that is planned calls a model.
    feeds_models: bool,
}

impl SnapshotStore {
    pub fn new(snapshots: impl IntoIterator<Item = FileSnapshot>, source: ByteSource) -> Self {
        let snapshots = snapshots.into_iter().map(|snapshot| (snapshot.key.clone(), Arc::new(snapshot))).collect();
        Self::sharing(Arc::new(snapshots), source)
    }

    /// Returns a store of the same files for another task.
    #[must_use]
    pub fn with_source(&self, source: ByteSource) -> Self {
        Self::sharing(Arc::clone(&self.snapshots), source)
    }

    fn sharing(snapshots: Arc<HashMap<String, Arc<FileSnapshot>>>, source: ByteSource) -> Self {
        let counters = Arc::<ScanCounters>::default();
        let ahead = ReadAhead::new(source.clone(), Arc::clone(&counters));
        let (chunks, unpacked) = (Mutex::default(), Default::default());
        Self { snapshots, source, counters, ahead, chunks, unpacked, feeds_models: false }
    }

    /// Says whether the rows go to a model. Scans are then planned with a task for each file, row group or chunk.
    #[must_use]
    pub fn feeding_models(mut self, feeds_models: bool) -> Self {
        self.feeds_models = feeds_models;
        self
    }

    /// Whether a job is planned in which the batches of each file must not depend on other files.
    pub(crate) fn needs_stable_scans(&self) -> bool {
        let ByteSource::Planning(planning) = &self.source else { return false };
        self.feeds_models || planning.terms().scans_splits_apart()
    }

    pub fn counters(&self) -> &Arc<ScanCounters> {
        &self.counters
    }

    pub fn snapshot(&self, key: &str) -> Result<&Arc<FileSnapshot>> {
        self.snapshots.get(key).ok_or_else(|| Error::bug(format!("the plan reads {key}, of which it has no snapshot")))
    }

    /// Returns the metadata that DataFusion needs for a file.
    pub(crate) fn meta(snapshot: &FileSnapshot) -> ObjectMeta {
        ObjectMeta {
            location: Path::from(snapshot.key.as_str()),
            // The key names the content, so no date is needed to tell versions apart.
            last_modified: Default::default(),
            size: snapshot.bytes,
            e_tag: None,
            version: None,
        }
    }

    /// Reads a range of a snapshot. A chunk that is read whole is cached.
    pub async fn read(&self, snapshot: &FileSnapshot, range: Range<u64>) -> Result<Bytes> {
        self.range(snapshot, range, true).await
    }

    /// Reads a range without caching its chunk, for a sequential scan.
    pub(crate) async fn read_once(&self, snapshot: &FileSnapshot, range: Range<u64>) -> Result<Bytes> {
        self.range(snapshot, range, false).await
    }

    /// Starts to read ranges of a remote file that a Parquet reader will ask for together.
    pub(crate) fn read_ahead(&self, snapshot: &Arc<FileSnapshot>, ranges: &[Range<u64>]) {
        self.ahead.expect(snapshot, ranges);
    }

    /// Reads ranges of a remote file by few requests, which may be under way already.
    async fn remote_ranges(&self, snapshot: &FileSnapshot, ranges: &[Range<u64>]) -> Result<Vec<Bytes>> {
        let merged = coalesce(ranges);
        let read = |range: Range<u64>| async move {
            match self.ahead.take(&snapshot.key, &range) {
                Some(read) => read.join_unwind().await.unwrap_or(Err(Error::Cancelled)),
                None => self.read(snapshot, range).await,
            }
        };
        let reads: Vec<_> = merged.iter().cloned().map(read).collect();
        let contents: Vec<Bytes> = stream::iter(reads).buffered(REQUESTS_AT_ONCE).try_collect().await?;
        let slice = |range: &Range<u64>| {
            if range.is_empty() {
                return Bytes::new();
            }
            let at = merged.partition_point(|merged| merged.end < range.end);
            contents[at].slice((range.start - merged[at].start) as usize..(range.end - merged[at].start) as usize)
        };
        Ok(ranges.iter().map(slice).collect())
    }

    /// Streams a range of a file in a zip. Returns `None` for any other file.
    pub(crate) fn stream_member(
        &self,
        snapshot: &FileSnapshot,
        range: Range<u64>,
    ) -> Option<BoxStream<'static, Result<Bytes>>> {
        let SnapshotSource::Member(member) = &snapshot.source else { return None };
        let pieces = member.stream(snapshot, &self.source, &self.counters);
        let within = stream::try_unfold((pieces, 0, range), |(mut pieces, at, range)| async move {
            let piece = if at < range.end { pieces.try_next().await? } else { None };
            Ok(piece.map(|piece: Bytes| {
                let end = at + piece.len() as u64;
                let inside = |offset: u64| (offset.clamp(at, end) - at) as usize;
                (piece.slice(inside(range.start.min(range.end))..inside(range.end)), (pieces, end, range))
            }))
        });
        Some(within.try_filter(|piece| std::future::ready(!piece.is_empty())).boxed())
    }

    async fn range(&self, snapshot: &FileSnapshot, range: Range<u64>, is_remembered: bool) -> Result<Bytes> {
        if let SnapshotSource::Member(member) = &snapshot.source {
            let mut unpacked = self.unpacked.lock().await;
            let bytes = match unpacked.take().filter(|(key, _)| *key == snapshot.key) {
                Some((_, bytes)) => bytes,
                None => member.unpack(snapshot, &self.source, &self.counters).await?,
            };
            *unpacked = Some((snapshot.key.clone(), bytes.clone()));
            let inside = bytes.get(range.start as usize..range.end as usize);
            return inside.map(|inside| bytes.slice_ref(inside)).ok_or_else(|| Error::bug("a read past a file's end"));
        }
        let wanted = range.end.saturating_sub(range.start);
        if snapshot.is_remote() && range.end == snapshot.bytes && wanted <= TRAILER_BYTES_MAX {
            // The footer is asked for next, and is then in the peer's cache.
            let tail =
                self.source.range(snapshot, range.end - snapshot.tail_bytes()..range.end, &self.counters).await?;
            return Ok(tail.slice(tail.len() - wanted as usize..));
        }
        if let Some((chunk, at)) = self.worth_reading_whole(snapshot, &range, wanted) {
            let bytes = self.whole_chunk(chunk, is_remembered).await?;
            let inside = (range.start - at) as usize..(range.end - at) as usize;
            if inside.end > bytes.len() {
                return Err(Error::BadFrame {
                    what: format!("chunk {} is shorter than its manifest says", chunk.short()),
                });
            }
            return Ok(bytes.slice(inside));
        }
        self.source.range(snapshot, range, &self.counters).await
    }

    /// Returns the chunk that holds all of `range`, and its offset, if reading it whole costs no more than reading
    /// `wanted` bytes of it.
    fn worth_reading_whole(&self, snapshot: &FileSnapshot, range: &Range<u64>, wanted: u64) -> Option<(ChunkId, u64)> {
        let SnapshotSource::Object(manifest) = &snapshot.source else { return None };
        let (at, chunk) = manifest.offsets().find(|(at, chunk)| {
            *at <= range.start && range.end <= at + u64::from(chunk.bytes) && range.start < range.end
        })?;
        let known = self.cached_chunk(chunk.id).is_some();
        let cheap = chunk.bytes <= WHOLE_CHUNK_BYTES_MAX || wanted * 2 >= u64::from(chunk.bytes);
        (known || cheap).then_some((chunk.id, at))
    }

    async fn whole_chunk(&self, chunk: ChunkId, is_remembered: bool) -> Result<Bytes> {
        if let Some(bytes) = self.cached_chunk(chunk) {
            return Ok(bytes);
        }
        let bytes = self.source.chunk(chunk, None, &self.counters).await?;
        if is_remembered && bytes.len() <= CHUNK_CACHE_BYTES {
            let mut chunks = self.chunks.lock();
            chunks.push((chunk, bytes.clone()));
            while chunks.iter().map(|(_, bytes)| bytes.len()).sum::<usize>() > CHUNK_CACHE_BYTES {
                chunks.remove(0);
            }
        }
        Ok(bytes)
    }

    fn cached_chunk(&self, chunk: ChunkId) -> Option<Bytes> {
        let chunks = self.chunks.lock();
        chunks.iter().find(|(id, _)| *id == chunk).map(|(_, bytes)| bytes.clone())
    }

    /// Prefetches each chunk of which the ranges cover at least half, and drops those before them: readers go forward.
    async fn warm(&self, snapshot: &FileSnapshot, ranges: &[Range<u64>]) -> Result<()> {
        let SnapshotSource::Object(manifest) = &snapshot.source else { return Ok(()) };
        let first = ranges.iter().map(|range| range.start).min().unwrap_or(0);
        for (at, chunk) in manifest.offsets() {
            let end = at + u64::from(chunk.bytes);
            let wanted: u64 = ranges.iter().map(|range| range.end.min(end).saturating_sub(range.start.max(at))).sum();
            if wanted * 2 >= u64::from(chunk.bytes) && wanted > 0 {
                self.whole_chunk(chunk.id, true).await?;
            } else if end <= first {
                self.chunks.lock().retain(|(id, _)| *id != chunk.id);
            }
        }
        Ok(())
    }

    fn find(&self, location: &Path) -> object_store::Result<Arc<FileSnapshot>> {
        self.snapshot(location.as_ref()).cloned().map_err(as_store_error)
    }
}

fn as_store_error(error: Error) -> object_store::Error {
    object_store::Error::Generic { store: "shoal", source: Box::new(error) }
}

impl fmt::Debug for SnapshotStore {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "SnapshotStore({} files)", self.snapshots.len())
    }
}

impl fmt::Display for SnapshotStore {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("shoal")
    }
}

#[async_trait]
impl ObjectStore for SnapshotStore {
    async fn get_opts(&self, location: &Path, options: GetOptions) -> object_store::Result<GetResult> {
        let snapshot = self.find(location)?;
        let meta = Self::meta(&snapshot);
        let range = match &options.range {
            Some(range) => range.as_range(meta.size).map_err(|error| as_store_error(Error::bug(error.to_string())))?,
            None => 0..meta.size,
        };
        let bytes = if options.head {
            Bytes::new()
        } else {
            self.read(&snapshot, range.clone()).await.map_err(as_store_error)?
        };
        let payload = GetResultPayload::Stream(stream::once(async move { Ok(bytes) }).boxed());
        Ok(GetResult { payload, meta, range, attributes: Default::default(), extensions: Default::default() })
    }

    async fn get_ranges(&self, location: &Path, ranges: &[Range<u64>]) -> object_store::Result<Vec<Bytes>> {
        let snapshot = self.find(location)?;
        if snapshot.is_remote() {
            return self.remote_ranges(&snapshot, ranges).await.map_err(as_store_error);
        }
        self.warm(&snapshot, ranges).await.map_err(as_store_error)?;
        let snapshot = &snapshot;
        coalesce_ranges(
            ranges,
            |range| async move { self.read(snapshot, range).await.map_err(as_store_error) },
            COALESCE_BYTES,
        )
        .await
    }

    async fn put_opts(&self, _: &Path, _: PutPayload, _: PutOptions) -> object_store::Result<PutResult> {
        Err(read_only())
    }

    async fn put_multipart_opts(
        &self,
        _: &Path,
        _: PutMultipartOptions,
    ) -> object_store::Result<Box<dyn MultipartUpload>> {
        Err(read_only())
    }

    fn delete_stream(
        &self,
        locations: BoxStream<'static, object_store::Result<Path>>,
    ) -> BoxStream<'static, object_store::Result<Path>> {
        locations.and_then(|_| async { Err(read_only()) }).boxed()
    }

    fn list(&self, _: Option<&Path>) -> BoxStream<'static, object_store::Result<ObjectMeta>> {
        stream::iter(self.snapshots.values().map(|snapshot| Ok(Self::meta(snapshot))).collect::<Vec<_>>()).boxed()
    }

    async fn list_with_delimiter(&self, _: Option<&Path>) -> object_store::Result<ListResult> {
        Err(read_only())
    }

    async fn copy_opts(&self, _: &Path, _: &Path, _: CopyOptions) -> object_store::Result<()> {
        Err(read_only())
    }
}

fn read_only() -> object_store::Error {
    object_store::Error::NotSupported { source: "pinned files are only read".into() }
}
