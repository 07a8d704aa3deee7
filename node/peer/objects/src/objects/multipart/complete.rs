//! Completes an upload: its parts become one object.

use std::sync::Arc;

use bytes::BytesMut;
use data_encoding::HEXLOWER;
use futures::TryStreamExt;
use md5::{Digest, Md5};
use shoal_cluster::common::ServiceFuture;
use shoal_types::{
    Attributes, ChunkId, ChunkRef, Error, Etag, Format, Manifest, ObjectName, RequestId, Result, StoredObject, UploadId,
};

use crate::gc::lease::Lease;
use crate::metadata::conditional_write::PutCondition;
use crate::objects::Objects;
use crate::objects::multipart::part::Part;
use crate::objects::multipart::{Upload, completion_of};

impl Objects {
    /// Makes these parts the object, in this order, if the condition holds, and ends the upload.
    /// After an error the upload goes on. It may be repeated, at any peer, and is made once.
    ///
    /// Mostly the chunk lists are joined and no data moves. But scans take each chunk of CSV,
    /// JSON and text for whole records, and parts end anywhere: these formats are read and cut anew.
    ///
    /// # Errors
    /// [`Error::NotFound`] if the upload was aborted.
    pub fn complete_upload<'a>(
        self: &'a Arc<Self>,
        upload: &'a Upload,
        parts: Vec<Part>,
        given: Attributes,
        condition: PutCondition,
    ) -> ServiceFuture<'a, Result<StoredObject>> {
        Box::pin(async move {
            if parts.is_empty() {
                return Err(Error::invalid("an upload is completed with at least one part", "put a part, or abort it"));
            }
            let (name, part_bytes) = (upload.name.clone(), parts.iter().map(Part::bytes).collect());
            let attributes =
                Attributes { s3_etag: Some(s3_etag(&parts)?), part_bytes, ..Attributes::default() }.with(given);
            let short_parts = Lease::new(self);
            let joined = self.join(&name, &parts, &short_parts).await?;
            let (manifest, lease) = if joined.format.is_text() || joined.bytes <= Manifest::INLINE_BYTES_MAX as u64 {
                self.cut_anew(&name, joined).await?
            } else {
                let lease = self.claim(&name, &joined).await?;
                (joined, lease)
            };
            let manifest = Manifest { modified_ms: self.ports.clock.wall_ms(), ..manifest };
            let conditional = condition.asked_as(request_of(upload.id));
            let finish = async move {
                if self.find_upload(&name, upload.id).await?.is_none()
                    && !self.metadata.read_record(&name).await?.is_by(conditional.request)
                {
                    return Err(Error::not_found(format!("the upload of '{name}' was aborted"), "begin another"));
                }
                let object =
                    self.write_object(StoredObject { name, manifest, attributes }, &conditional, lease).await?;
                self.remove_record(upload).await?;
                Ok(object)
            };
            let object = self.while_locked(completion_of(upload.id), Box::pin(finish)).await?;
            let (objects, id) = (self.clone(), upload.id);
            self.spawn("remove parts", async move {
                if let Err(error) = objects.remove_parts(id).await {
                    tracing::info!(%error, upload = %id, "the parts of a completed upload are removed later");
                }
            });
            Ok(object)
        })
    }

    /// The object that this upload has become, if the name still has it.
    pub async fn completed_upload(&self, name: &ObjectName, id: UploadId) -> Result<Option<StoredObject>> {
        let record = self.metadata.read_record(name).await?;
        let is_its = record.is_latest(Some(request_of(id)));
        Ok(record.into_object(name.clone()).filter(|_| is_its))
    }

    /// The chunks of all parts, one after the other.
    async fn join(self: &Arc<Self>, name: &ObjectName, parts: &[Part], lease: &Lease) -> Result<Manifest> {
        let mut chunks = Vec::new();
        for Part { content, .. } in parts {
            chunks.extend_from_slice(&content.chunks);
            if let Some(short) = content.inline.clone().filter(|short| !short.is_empty()) {
                let (bytes, durability) = (short.len() as u32, self.metadata.durability(name).await?);
                self.gc.add_to_lease(lease, vec![ChunkId::of(&short)]);
                chunks.push(ChunkRef { id: self.chunks.put(short, durability).await?.id, bytes });
            }
        }
        let mut joined = Manifest {
            bytes: parts.iter().map(Part::bytes).sum(),
            etag: Etag::of_parts(&chunks, parts.len()),
            md5: None,
            format: Format::of_name(name.as_str()),
            modified_ms: 0,
            chunks,
            inline: None,
            reading: None,
        };
        if joined.format.has_magic() {
            let head: BytesMut = self.read(&joined, Some((0, Format::HEAD_BYTES as u64))).try_collect().await?;
            joined.format = Format::of(name.as_str(), &head);
        }
        Ok(joined)
    }
}

/// The MD5 of the parts' MD5s, and their number.
fn s3_etag(parts: &[Part]) -> Result<String> {
    let mut md5 = Md5::new();
    for part in parts {
        md5.update(HEXLOWER.decode(part.md5().as_bytes()).map_err(|_| Error::bug("the MD5 of a part is not hex"))?);
    }
    Ok(format!("{}-{}", HEXLOWER.encode(&md5.finalize()), parts.len()))
}

/// The id of the write that completes an upload.
fn request_of(upload: UploadId) -> RequestId {
    RequestId::from_bytes(*upload.as_bytes())
}
