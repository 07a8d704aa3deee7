//! Reads an object or a range of it, and tells where its bytes lie.

use std::ops::Range;
use std::pin::pin;
use std::sync::Arc;

use bytes::Bytes;
use futures::channel::oneshot;
use futures::future::{BoxFuture, Either, select};
use futures::stream::{self, BoxStream};
use futures::{FutureExt, StreamExt};
use shoal_budget::{Account, Client, Purpose};
use shoal_cluster::common::client_load::ClientRequest;
use shoal_types::{ChunkRef, Error, Manifest, PeerId, Result, StoredObject};

use crate::chunks::pieces::{PIECE_BYTES, pieces_of};
use crate::objects::Objects;

/// Chunks, or pieces of them, that are fetched at once.
const READ_AHEAD: usize = 2;

/// What a reader keeps of each chunk of its object, to find it and to hold it against garbage collection.
const CHUNK_ENTRY_BYTES: usize = 128;

type Read = BoxFuture<'static, Result<Bytes>>;

/// The memory that a reader needs without read-ahead: the pieces that are fetched, and the one that it has.
pub fn bytes_held_by_reader(manifest: &Manifest, range: Option<(u64, u64)>) -> usize {
    let length = range.map_or(manifest.bytes, |(_, length)| length.min(manifest.bytes));
    let pieces = length.min((READ_AHEAD as u64 + 1) * u64::from(PIECE_BYTES)) as usize;
    pieces + CHUNK_ENTRY_BYTES * manifest.chunks.len().min(1 + (length / u64::from(PIECE_BYTES)) as usize)
}

/// A range of an object that lies together: a chunk, or the content in its manifest.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Block {
    pub offset: u64,
    pub bytes: u64,
    pub owners: Vec<PeerId>,
}

impl Objects {
    /// The blocks of an object in order, with their owners by the layout in force here.
    pub async fn locate(&self, object: &StoredObject) -> Result<Vec<Block>> {
        let StoredObject { name, manifest, .. } = object;
        let (copies, layout) = (self.metadata.durability(name).await?.copies, self.require_layout()?);
        if manifest.inline.is_some() && manifest.bytes > 0 {
            return Ok(vec![Block { offset: 0, bytes: manifest.bytes, owners: layout.acceptors(name.as_str()).all() }]);
        }
        let blocks = manifest.offsets().map(|(offset, chunk)| Block {
            offset,
            bytes: chunk.bytes.into(),
            owners: layout.owners_of(chunk.id, copies).all(),
        });
        Ok(blocks.collect())
    }

    /// The bytes of `range` (offset, length; cut to the object's end), chunk by
    /// chunk, each verified, a few fetched ahead.
    pub fn read(self: &Arc<Self>, manifest: &Manifest, range: Option<(u64, u64)>) -> BoxStream<'static, Result<Bytes>> {
        self.read_as(Client::ThisPeer, manifest, range)
    }

    /// Like [`Objects::read`]. Chunks come whole while the client has memory for read-ahead, and in pieces otherwise.
    pub fn read_as(
        self: &Arc<Self>,
        client: Client,
        manifest: &Manifest,
        range: Option<(u64, u64)>,
    ) -> BoxStream<'static, Result<Bytes>> {
        if let Some(kind) = manifest.live_kind() {
            let error = Error::invalid(format!("a {kind} is no file, and has no bytes to read"), "read it with SELECT");
            return stream::iter([Err(error)]).boxed();
        }
        let (start, length) = range.unwrap_or((0, manifest.bytes));
        let start = start.min(manifest.bytes);
        let end = start.saturating_add(length).min(manifest.bytes);
        if let Some(inline) = &manifest.inline {
            let bytes = inline.slice(start as usize..end as usize);
            return stream::iter((!bytes.is_empty()).then_some(Ok(bytes))).boxed();
        }
        let mut ranges = Vec::new();
        for (offset, chunk) in manifest.offsets() {
            let chunk_end = offset + u64::from(chunk.bytes);
            if chunk_end > start && offset < end {
                let from = start.saturating_sub(offset);
                let to = end.min(chunk_end) - offset;
                // Both fit: they are within a chunk's length.
                ranges.push((chunk.clone(), from as u32..to as u32));
            }
        }
        // A reader can finish, even if the object is removed meanwhile.
        let hold = self.gc.holds.hold(ranges.iter().map(|(chunk, _)| chunk.id).collect());
        let request = ClientRequest::begin(&self.node);
        let (objects, read_ahead) = (self.clone(), self.chunks.client_budget.account(client, Purpose::ReadAhead));
        stream::iter(ranges.into_iter().flat_map(move |(chunk, range)| objects.reads_of(chunk, range, &read_ahead)))
            .buffered(READ_AHEAD)
            .inspect(move |_| {
                let _ = (&hold, &request);
            })
            .boxed()
    }

    /// Returns the reads of a range of a chunk. Each starts when it is first polled.
    fn reads_of(
        self: &Arc<Self>,
        chunk: ChunkRef,
        range: Range<u32>,
        read_ahead: &Account,
    ) -> Box<dyn Iterator<Item = Read> + Send> {
        let (objects, length) = (self.clone(), range.end - range.start);
        let asked = (length < chunk.bytes).then_some((range.start, range.end));
        // A long range may be a slice of the whole chunk.
        let held_bytes = if length <= PIECE_BYTES { 0 } else { chunk.bytes.min(2 * length) };
        let Some(charge) = read_ahead.try_charge(held_bytes as usize) else {
            return Box::new(pieces_of(range).enumerate().map(move |(at, piece)| {
                let chunks = objects.chunks.clone();
                objects.in_task(async move { chunks.read_piece(chunk.id, piece, at < READ_AHEAD).await }.boxed())
            }));
        };
        let read = async move { Ok(charge.attach(objects.chunks.read(chunk.id, asked).await?.0)) }.boxed();
        Box::new(std::iter::once(if held_bytes == 0 { read } else { self.in_task(read) }))
    }

    /// Runs a read as a task, so that it ends and frees its flow although its reader stalls. Dropping it cancels it.
    fn in_task(self: &Arc<Self>, read: Read) -> Read {
        let objects = self.clone();
        Box::pin(async move {
            let (mut sender, receiver) = oneshot::channel();
            objects.spawn("read ahead", async move {
                let Either::Left((bytes, _)) = select(read, pin!(sender.cancellation())).await else { return };
                // The reader may have gone meanwhile.
                let _ = sender.send(bytes);
            });
            receiver.await.unwrap_or_else(|_| Err(objects.not_ready("it is stopping")))
        })
    }
}
