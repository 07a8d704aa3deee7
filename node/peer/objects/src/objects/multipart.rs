//! Uploads in parts.
//!
//! An upload and each of its parts are objects in the mesh's own bucket:
//!
//! ```text
//!   .shoal/uploads/BUCKET/ID    the name and the attributes of the object to be
//!   .shoal/parts/ID/00001       a part
//! ```
//!
//! So parts that arrive at different peers share no register, and garbage collection and
//! repair treat their chunks like any others.

mod complete;
mod expiry;
pub mod part;

use std::collections::BTreeMap;
use std::sync::Arc;

use bytes::Bytes;
use futures::{StreamExt, stream};
use shoal_types::{Attributes, BucketName, Error, Format, ObjectName, Result, StoredObject, UploadId};

use crate::metadata::conditional_write::PutCondition;
use crate::metadata::system_record::SystemRecord;
use crate::objects::Objects;

/// The folder of the uploads, in the mesh's own bucket.
const UPLOADS: &str = SystemRecord::Upload.prefix();

/// Uploads or parts that are read in one page.
const PAGE: u32 = 1_000;

/// An upload that is under way.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Upload {
    pub id: UploadId,
    /// The name of the object to be.
    pub name: ObjectName,
    /// Wall-clock time, in ms since the epoch.
    pub began_ms: u64,
    pub attributes: Attributes,
}

impl Upload {
    /// The key of the object for S3 clients.
    pub fn key(&self) -> &str {
        self.name.folder_key()
    }

    fn of(record: StoredObject) -> Result<Self> {
        let id = record.name.key().rsplit('/').next().and_then(|id| id.parse().ok());
        let name = record.manifest.inline.and_then(|name| String::from_utf8(name.into()).ok());
        let (id, name) = id.zip(name).ok_or_else(|| Error::bug(format!("'{}' is no upload", record.name)))?;
        Ok(Self {
            id,
            name: ObjectName::new(name)?,
            began_ms: record.manifest.modified_ms,
            attributes: record.attributes,
        })
    }
}

impl Objects {
    /// Begins an upload. The name is unchanged until the upload is completed.
    pub async fn begin_upload(self: &Arc<Self>, name: ObjectName, given: Attributes) -> Result<Upload> {
        let mut id = [0; 16];
        self.ports.rng.fill(&mut id);
        id[..6].copy_from_slice(&self.ports.clock.wall_ms().to_be_bytes()[2..]);
        let id = UploadId::from_bytes(id);
        let content = stream::iter([Ok(Bytes::from(name.to_string()))]).boxed();
        let staged = self.stage(record_of(&name, id)?, Format::Bytes.into(), content).await?;
        Upload::of(self.commit(staged, given, &PutCondition::Always.into()).await?)
    }

    /// The upload with this id, if it is under way and is one of this name.
    pub async fn find_upload(&self, name: &ObjectName, id: UploadId) -> Result<Option<Upload>> {
        let upload = self.metadata.find_object(&record_of(name, id)?).await?.map(Upload::of).transpose()?;
        Ok(upload.filter(|upload| upload.name == *name))
    }

    /// The uploads of a bucket whose keys begin with `prefix`, by key and then by time; and
    /// whether more follow. They begin after an upload, or without its id after all of its key.
    /// Each page reads all uploads of the bucket.
    pub async fn uploads(
        &self,
        bucket: &BucketName,
        prefix: &str,
        after: Option<(String, Option<UploadId>)>,
        limit: u32,
    ) -> Result<(Vec<Upload>, bool)> {
        let after = after.map(|(key, id)| (key, id.unwrap_or(UploadId::from_bytes([u8::MAX; 16]))));
        let (mut first, mut more) = (BTreeMap::new(), false);
        let keep = |upload: Upload| {
            let place = (upload.key().to_owned(), upload.id);
            if place.0.starts_with(prefix) && after.as_ref() < Some(&place) {
                first.insert(place, upload);
            }
            if first.len() > limit as usize {
                more |= first.pop_last().is_some();
            }
        };
        self.each_upload(&format!("{bucket}/"), keep).await?;
        Ok((first.into_values().collect(), more))
    }

    /// Ends an upload and removes its parts. A part that is stored later is removed within the hour.
    ///
    /// No object appears after this has returned. A completion that was already writing the name is waited for.
    pub async fn abort_upload(&self, upload: &Upload) -> Result<()> {
        // A completion locks and then reads the record, so one of the two sees the other.
        self.remove_record(upload).await?;
        self.wait_until_unlocked(&completion_of(upload.id)).await?;
        self.remove_parts(upload.id).await
    }

    /// Aborts the uploads of keys below `prefix` that began by `until_ms`. Returns how many.
    pub async fn expire_uploads_under(&self, bucket: &BucketName, prefix: &str, until_ms: u64) -> Result<usize> {
        let mut old = Vec::new();
        let visit = |it: Upload| old.extend((it.key().starts_with(prefix) && it.began_ms <= until_ms).then_some(it));
        self.each_upload(&format!("{bucket}/"), visit).await?;
        for upload in &old {
            self.abort_upload(upload).await?;
        }
        Ok(old.len())
    }

    /// The bytes of all parts of a bucket's uploads.
    pub(super) async fn bytes_of_uploads(&self, bucket: &BucketName) -> Result<u64> {
        let (mut ids, mut bytes) = (Vec::new(), 0);
        self.each_upload(&format!("{bucket}/"), |upload| ids.push(upload.id)).await?;
        for id in ids {
            bytes += self.parts(id, 0, part::Part::NUMBER_MAX).await?.0.iter().map(part::Part::bytes).sum::<u64>();
        }
        Ok(bytes)
    }

    pub(super) async fn abort_uploads_of(&self, bucket: &BucketName) -> Result<()> {
        loop {
            let (uploads, more) = self.uploads(bucket, "", None, PAGE).await?;
            for upload in &uploads {
                self.abort_upload(upload).await?;
            }
            if !more {
                return Ok(());
            }
        }
    }

    async fn remove_record(&self, upload: &Upload) -> Result<()> {
        self.metadata.remove(&record_of(&upload.name, upload.id)?, &PutCondition::Always.into(), false).await.map(drop)
    }

    /// Visits the uploads in a folder below [`UPLOADS`].
    async fn each_upload(&self, folder: &str, mut visit: impl FnMut(Upload) + Send) -> Result<()> {
        let (prefix, mut after) = (format!("{}/{UPLOADS}{folder}", BucketName::SYSTEM), None::<String>);
        loop {
            let (records, more) = self.metadata.list_stored(&prefix, after.as_deref(), PAGE).await?;
            after = records.last().map(|record| record.name.to_string());
            for record in records {
                visit(Upload::of(record)?);
            }
            if !more || after.is_none() {
                return Ok(());
            }
        }
    }
}

/// The subject of the lock under which an upload becomes an object.
fn completion_of(id: UploadId) -> String {
    format!("the completion of upload {id}")
}

fn record_of(name: &ObjectName, id: UploadId) -> Result<ObjectName> {
    ObjectName::system(&format!("{UPLOADS}{}/{id}", name.bucket()))
}
