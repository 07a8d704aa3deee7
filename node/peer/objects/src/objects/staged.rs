//! Puts in two steps, for clients whose checksums follow the body.
//!
//! ```text
//!   body ─▶ stage ─▶ the caller verifies ─▶ commit, with attributes ─▶ name
//! ```
//!
//! Before the commit no name lists the chunks, so garbage collection takes those of a put
//! that ends early.

use std::sync::Arc;

use bytes::Bytes;
use futures::StreamExt;
use futures::stream::{self, BoxStream};
use shoal_types::{Attributes, Error, Manifest, ObjectName, Result, StoredObject};

use crate::gc::lease::Lease;
use crate::metadata::conditional_write::{ConditionalWrite, PutCondition};
use crate::objects::Objects;
use crate::objects::put::{IngestOptions, put_before};
use crate::objects::request::{ContentMd5, ContentOptions};

/// Staged content up to this size is stored in its manifest, which spares each owner a file
/// and two syncs. It is above [`Manifest::INLINE_BYTES_MAX`] since the listings of S3 do not
/// carry content.
const INLINE_BYTES_MAX: usize = 8 << 10;

/// The bytes of an object that does not have its name yet.
pub struct StagedObject {
    name: ObjectName,
    manifest: Manifest,
    lease: Lease,
}

impl StagedObject {
    pub fn name(&self) -> &ObjectName {
        &self.name
    }

    pub fn manifest(&self) -> &Manifest {
        &self.manifest
    }
}

impl Objects {
    /// Stores any bytes for a name. They are cut by their format, or as plain bytes if they
    /// turn out not to have it.
    pub async fn stage(
        self: &Arc<Self>,
        name: ObjectName,
        options: ContentOptions,
        body: BoxStream<'static, Result<Bytes>>,
    ) -> Result<StagedObject> {
        let (stored, lease) = self.take_in_as(&name, lenient(options), body).await?;
        Ok(StagedObject { name, manifest: stored.manifest, lease })
    }

    /// Gives staged bytes their name, with the attributes that a client has given. Fails as
    /// [`Objects::put`] does.
    pub async fn commit(
        &self,
        staged: StagedObject,
        given: Attributes,
        conditional: &ConditionalWrite,
    ) -> Result<StoredObject> {
        let StagedObject { name, manifest, lease } = staged;
        self.write_object(
            StoredObject { name, manifest, attributes: Attributes::default().with(given) },
            conditional,
            lease,
        )
        .await
    }

    /// Puts the marker of a folder, unless it is there.
    pub async fn make_folder(self: &Arc<Self>, marker: ObjectName) -> Result<()> {
        if !marker.is_folder_marker() {
            return Err(Error::invalid(format!("'{marker}' is no folder"), "the key of a folder ends in /"));
        }
        let staged = self
            .stage(
                marker,
                ContentOptions { format: None, md5: ContentMd5::Kept, reading: None },
                stream::empty().boxed(),
            )
            .await?;
        match self.commit(staged, Attributes::default(), &PutCondition::IfAbsent.into()).await {
            Err(error @ Error::Conflict { .. }) if !error.is_in_doubt() => Ok(()),
            made => made.map(drop),
        }
    }

    /// Writes the name of an object. It is a folder marker if it has the name of one.
    pub(super) async fn write_object(
        &self,
        object: StoredObject,
        conditional: &ConditionalWrite,
        lease: Lease,
    ) -> Result<StoredObject> {
        let StoredObject { name, manifest, mut attributes } = object;
        attributes.is_folder = name.is_folder_marker();
        let manifest = match self.write_described(&name, &manifest, &attributes, conditional, lease, &name).await? {
            Some(earlier) => put_before(&name, manifest, earlier)?,
            None => manifest,
        };
        Ok(StoredObject { name, manifest, attributes })
    }

    /// Reads content and stores it again, with the chunks that a put in its format would make.
    pub(super) async fn cut_anew(self: &Arc<Self>, name: &ObjectName, content: Manifest) -> Result<(Manifest, Lease)> {
        let options = ContentOptions::from(Some(content.format).filter(|format| format.is_text()));
        // The bytes were charged as parts, or as a copy.
        let intake = IngestOptions { is_charged: false, ..lenient(options) };
        let (stored, lease) = self.take_in_as(name, intake, self.read(&content, None)).await?;
        let Manifest { md5, modified_ms, reading, .. } = content;
        Ok((Manifest { md5, modified_ms, reading, ..stored.manifest }, lease))
    }
}

fn lenient(options: ContentOptions) -> IngestOptions {
    IngestOptions { is_lenient: true, inline_bytes_max: INLINE_BYTES_MAX, ..IngestOptions::of(options) }
}
