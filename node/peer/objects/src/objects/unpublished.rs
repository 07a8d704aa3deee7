//! Stores bytes first, and gives them a name later or never.

use std::sync::Arc;

use bytes::Bytes;
use futures::stream::BoxStream;
use shoal_types::{Manifest, ObjectName, Result};

use crate::gc::holds::Hold;
use crate::gc::lease::Lease;
use crate::metadata::conditional_write::PutCondition;
use crate::objects::Objects;
use crate::objects::request::ContentOptions;

/// The record of a small write fits into its register with this limit, and so needs no chunk.
const RECORD_INLINE_BYTES_MAX: usize = 8 << 10;

/// Stored bytes that have no name yet. Their chunks are kept for as long as this lives.
pub struct UnpublishedObject {
    pub content: Manifest,
    _hold: Hold,
    /// Has the bytes count against the quota.
    _lease: Lease,
}

impl Objects {
    /// Stores bytes as those of an object that may get this name.
    pub async fn store_unnamed(
        self: &Arc<Self>,
        name: &ObjectName,
        body: BoxStream<'static, Result<Bytes>>,
    ) -> Result<UnpublishedObject> {
        let (stored, lease) = self.take_in(name, ContentOptions::default(), body).await?;
        Ok(self.unpublished(stored.manifest, lease))
    }

    /// Like [`Objects::store_unnamed`], for a [record](Objects::put_record) that a full disk still takes.
    pub async fn store_unnamed_record(
        self: &Arc<Self>,
        name: &ObjectName,
        content: Bytes,
    ) -> Result<UnpublishedObject> {
        let (stored, lease) = self.take_in_record(name, content, RECORD_INLINE_BYTES_MAX).await?;
        Ok(self.unpublished(stored.manifest, lease))
    }

    /// Like [`Objects::store_unnamed_record`], for one that is replaced often, and lies in its register if it fits.
    pub async fn store_unnamed_inline(
        self: &Arc<Self>,
        name: &ObjectName,
        content: Bytes,
        inline_bytes_max: usize,
    ) -> Result<UnpublishedObject> {
        let (stored, lease) = self.take_in_inline(name, content, inline_bytes_max).await?;
        Ok(self.unpublished(stored.manifest, lease))
    }

    fn unpublished(&self, content: Manifest, _lease: Lease) -> UnpublishedObject {
        let chunks = content.chunks.iter().map(|chunk| chunk.id).collect();
        UnpublishedObject { content, _hold: self.gc.holds.hold(chunks), _lease }
    }

    /// Gives stored bytes a name, whatever had it before.
    pub async fn name(&self, name: &ObjectName, content: &Manifest) -> Result<()> {
        self.name_if(name, content, PutCondition::Always).await
    }

    /// Gives stored bytes a name, if the condition holds.
    pub async fn name_if(&self, name: &ObjectName, content: &Manifest, condition: PutCondition) -> Result<()> {
        let lease = self.claim(name, content).await?;
        self.write_manifest(name, content, &condition.into(), lease).await.map(drop)
    }
}
