//! Reads an object or a range of it, and tells where its bytes lie.

use std::sync::Arc;

use bytes::Bytes;
use futures::StreamExt;
use futures::stream::{self, BoxStream};
use shoal_cluster::common::client_load::ClientRequest;
use shoal_types::{Error, Manifest, PeerId, Result, StoredObject};

use crate::objects::Objects;

/// Chunks that are fetched ahead of the reader.
const READ_AHEAD: usize = 2;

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
        let mut pieces = Vec::new();
        for (offset, chunk) in manifest.offsets() {
            let chunk_end = offset + u64::from(chunk.bytes);
            if chunk_end > start && offset < end {
                let from = start.saturating_sub(offset);
                let to = end.min(chunk_end) - offset;
                let whole = from == 0 && to == u64::from(chunk.bytes);
                // Both fit: they are within a chunk's length.
                pieces.push((chunk.id, (!whole).then_some((from as u32, to as u32))));
            }
        }
        // A reader can finish, even if the object is removed meanwhile.
        let hold = self.gc.holds.hold(pieces.iter().map(|(chunk, _)| *chunk).collect());
        let request = ClientRequest::begin(&self.node);
        let objects = self.clone();
        stream::iter(pieces)
            .map(move |(chunk, range)| {
                let objects = objects.clone();
                async move { objects.chunks.read(chunk, range).await.map(|(bytes, _)| bytes) }
            })
            .buffered(READ_AHEAD)
            .inspect(move |_| {
                let _ = (&hold, &request);
            })
            .boxed()
    }
}
