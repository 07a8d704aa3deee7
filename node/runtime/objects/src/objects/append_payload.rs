use std::sync::Arc;

use bytes::Bytes;
use futures::stream::BoxStream;
use shoal_types::{ChunkRef, Format, ObjectName, Result};

use crate::gc::lease::Lease;
use crate::objects::Objects;
use crate::objects::format_detection::Chunker;
use crate::objects::ingest::{Ingest, TakenIn};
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
    /// Reads and cuts the body.
    pub(super) async fn take_in(
        objects: &Arc<Objects>,
        name: &ObjectName,
        format: Format,
        body: BoxStream<'static, Result<Bytes>>,
    ) -> Result<Self> {
        let mut ingest = Ingest::new(objects, Chunker::new(objects, name, Some(format), format), body);
        let mut parts = Parts { head: None, rest: ChunkUpload::new(objects, objects.metadata.durability(name).await?) };
        loop {
            let cuts = ingest.next().await?;
            if cuts.is_empty() {
                break;
            }
            parts.push(cuts).await?;
        }
        let (rest, _, lease) = parts.rest.finish().await?;
        let TakenIn { bytes, blake3, .. } = ingest.finish().await?;
        let head = parts.head.unwrap_or_default();
        let blake3 = match blake3 {
            Some(hash) => hash,
            None => {
                let only = head.clone();
                objects.blocking(move || Ok(blake3::hash(&only))).await?
            }
        };
        Ok(Self { format, head, rest, lease, bytes, blake3 })
    }
}

struct Parts {
    head: Option<Bytes>,
    rest: ChunkUpload,
}

impl Parts {
    async fn push(&mut self, cuts: Vec<Bytes>) -> Result<()> {
        for cut in cuts {
            match &self.head {
                None => self.head = Some(cut),
                Some(_) => self.rest.push(cut).await?,
            }
        }
        Ok(())
    }
}
