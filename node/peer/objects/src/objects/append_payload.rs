use std::sync::Arc;

use bytes::Bytes;
use futures::stream::BoxStream;
use shoal_types::{ChunkRef, Format, ObjectName, Result};

use crate::gc::lease::Lease;
use crate::objects::Objects;
use crate::objects::format_detection::Chunker;
use crate::objects::held_bytes::HeldBytes;
use crate::objects::ingest::{Cuts, Ingest, TakenIn};
use crate::objects::upload::ChunkUpload;

/// The bytes of an append, cut by themselves.
pub(super) struct AppendPayload {
    /// The format by which they were cut.
    pub(super) format: Format,
    /// The bytes up to the first cut, in memory. They are joined to the end of the
    /// object when its turn comes.
    pub(super) head: Bytes,
    /// All further chunks. They are on their owners already.
    pub(super) rest: Vec<ChunkRef>,
    /// The lease on these chunks.
    pub(super) lease: Lease,
    pub(super) bytes: u64,
    pub(super) blake3: blake3::Hash,
}

impl AppendPayload {
    /// Reads and cuts the body. The head is returned apart, since it waits within the memory of uploads.
    pub(super) async fn take_in(
        objects: &Arc<Objects>,
        name: &ObjectName,
        format: Format,
        body: BoxStream<'static, Result<Bytes>>,
    ) -> Result<(Self, HeldBytes)> {
        let mut ingest = Ingest::new(objects, Chunker::new(objects, name, Some(format), format), body);
        let mut upload = ChunkUpload::new(objects, objects.metadata.durability(name).await?);
        let (mut head, mut head_hash) = (HeldBytes::new(objects), None);
        loop {
            let Cuts { chunks, room } = ingest.next().await?;
            if chunks.is_empty() {
                break;
            }
            for cut in chunks {
                if head_hash.is_some() {
                    upload.push_in(cut, room.clone()).await?;
                    continue;
                }
                head.push(cut.clone()).await?;
                head_hash = Some(objects.blocking(move || Ok(blake3::hash(&cut))).await?);
            }
        }
        let (rest, _, lease) = upload.finish().await?;
        let TakenIn { bytes, blake3, .. } = ingest.finish().await?;
        let blake3 = blake3.or(head_hash).unwrap_or_else(|| blake3::hash(&[]));
        Ok((Self { format, head: Bytes::new(), rest, lease, bytes, blake3 }, head))
    }
}
