//! Stores what a live name is about to list, and lists it in time.

use std::sync::Arc;

use bytes::Bytes;
use shoal_cluster::common::ServiceFuture;
use shoal_types::{ChunkId, Etag, Format, Manifest, ObjectName, RequestId, Result};

use crate::gc::holds::Hold;
use crate::gc::lease::Lease;
use crate::metadata::streams::{LiveChange, LiveChangeOutcome, Occupant};
use crate::objects::Objects;
use crate::objects::upload::ChunkUpload;

/// Longer content is cut, so that its chunks travel side by side.
const CHUNK_BYTES: usize = 16 << 20;

/// How often the lease is renewed for one change, while the layout changes.
const LISTING_TRIES: u32 = 8;

/// Stored bytes that no live name lists yet. Their chunks are kept for as long as this lives.
pub struct UnlistedBlock {
    pub content: Manifest,
    lease: Lease,
    _hold: Hold,
}

impl Objects {
    /// Stores bytes as the bucket of `name` wants it. Short ones stay in their manifest.
    pub async fn store_unlisted(
        self: &Arc<Self>,
        name: &ObjectName,
        format: Format,
        bytes: Bytes,
    ) -> Result<UnlistedBlock> {
        let length = bytes.len();
        let (chunks, inline, lease, hash) = if length <= Manifest::INLINE_BYTES_MAX {
            let hash = blake3::hash(&bytes);
            (Vec::new(), Some(bytes), Lease::new(self), hash)
        } else {
            let mut upload = ChunkUpload::new(self, self.metadata.durability(name).await?);
            for start in (0..length).step_by(CHUNK_BYTES) {
                upload.push(bytes.slice(start..length.min(start + CHUNK_BYTES))).await?;
            }
            let (chunks, _, lease) = upload.finish().await?;
            let ids: Vec<u8> = chunks.iter().flat_map(|chunk| *chunk.id.as_bytes()).collect();
            (chunks, None, lease, blake3::hash(&ids))
        };
        // It only tells contents apart, and a register holds up to a thousand.
        let etag = Etag(hash.to_hex()[..32].to_owned());
        let content =
            Manifest { bytes: length as u64, etag, md5: None, format, modified_ms: 0, chunks, inline, reading: None };
        Ok(UnlistedBlock { _hold: self.gc.holds.hold(ids_of(&content)), content, lease })
    }

    /// Claims the chunks of `content`, which another name lists, for `name`.
    pub async fn claim_unlisted(&self, name: &ObjectName, content: Manifest) -> Result<UnlistedBlock> {
        let _hold = self.gc.holds.hold(ids_of(&content));
        let lease = self.gc.claim(&ids_of(&content), self.metadata.durability(name).await?).await?;
        Ok(UnlistedBlock { content, lease, _hold })
    }

    /// Creates, changes or removes a live name in one operation, which may list what is `unlisted`.
    /// After an error [in doubt](shoal_types::Error::is_in_doubt) the change may take effect.
    pub fn change_live<'a>(
        &'a self,
        name: &'a ObjectName,
        unlisted: &'a [UnlistedBlock],
        request: Option<RequestId>,
        change: LiveChange<'a>,
    ) -> ServiceFuture<'a, Result<LiveChangeOutcome>> {
        Box::pin(async move {
            let mut leases: Vec<Lease> =
                unlisted.iter().filter(|it| !it.content.chunks.is_empty()).map(|it| it.lease.clone()).collect();
            for _ in 0..LISTING_TRIES {
                let (expiries, mut is_late) = (Vec::from_iter(leases.iter().map(|it| it.expiry(&self.node))), false);
                let mut in_time = |found: &mut Occupant| -> Result<bool> {
                    is_late = expiries.iter().any(|is_expired| is_expired());
                    Ok(!is_late && change(found)?)
                };
                let write = Box::pin(self.metadata.change_live(name, request, &mut in_time));
                let changed = self.gc.list_leased(&leases, write).await?;
                if changed.is_written || !is_late {
                    return Ok(changed);
                }
                let chunks: Vec<ChunkId> = unlisted.iter().flat_map(|it| ids_of(&it.content)).collect();
                leases = vec![self.gc.claim(&chunks, self.metadata.durability(name).await?).await?];
            }
            Err(self.not_ready("members come and go, and what was stored could not be listed in between"))
        })
    }
}

fn ids_of(content: &Manifest) -> Vec<ChunkId> {
    content.chunks.iter().map(|chunk| chunk.id).collect()
}
