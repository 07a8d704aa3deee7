//! The parts of an upload.

use std::sync::Arc;

use bytes::Bytes;
use futures::stream::BoxStream;
use futures::{StreamExt, TryStreamExt, stream};
use shoal_types::{
    Attributes, BucketName, Checksum, Error, Format, Manifest, ObjectName, Result, StoredObject, UploadId,
};

use crate::gc::lease::Lease;
use crate::metadata::conditional_write::PutCondition;
use crate::metadata::system_record::SystemRecord;
use crate::objects::Objects;
use crate::objects::multipart::{PAGE, UPLOADS, Upload};
use crate::objects::request::{ContentMd5, ContentOptions};

/// The folder of the parts, in the mesh's own bucket.
pub(super) const PARTS: &str = SystemRecord::UploadPart.prefix();

/// Parts that are removed at the same time.
const REMOVED_AT_ONCE: usize = 16;

/// Parts that are read by name at the same time.
const READ_AT_ONCE: usize = 16;

/// A stored part.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Part {
    pub number: u32,
    pub checksum: Option<Checksum>,
    pub(super) content: Manifest,
}

impl Part {
    /// The greatest number of a part. The least is 1.
    pub const NUMBER_MAX: u32 = 10_000;

    pub fn bytes(&self) -> u64 {
        self.content.bytes
    }

    /// In hex. It is the part's ETag.
    pub fn md5(&self) -> &str {
        self.content.md5.as_deref().unwrap_or_default()
    }

    pub fn modified_ms(&self) -> u64 {
        self.content.modified_ms
    }

    fn of(stored: StoredObject) -> Result<Self> {
        let number = stored.name.key().rsplit('/').next().and_then(|number| number.parse().ok());
        let number = number.ok_or_else(|| Error::bug(format!("'{}' is no part", stored.name)))?;
        Ok(Self { number, checksum: stored.attributes.checksum, content: stored.manifest })
    }
}

/// The bytes of a part that does not belong to its upload yet.
pub struct StagedPart {
    upload: UploadId,
    name: ObjectName,
    part: Part,
    lease: Lease,
}

impl StagedPart {
    /// The name of the object to be.
    pub fn name(&self) -> &ObjectName {
        &self.name
    }

    pub fn manifest(&self) -> &Manifest {
        &self.part.content
    }
}

impl Objects {
    /// Stores the bytes of a part, with as many copies as the object is to have.
    pub async fn stage_part(
        self: &Arc<Self>,
        upload: &Upload,
        number: u32,
        md5: ContentMd5,
        body: BoxStream<'static, Result<Bytes>>,
    ) -> Result<StagedPart> {
        if !(1..=Part::NUMBER_MAX).contains(&number) {
            let hint = format!("number the parts from 1 to {}; larger parts make fewer", Part::NUMBER_MAX);
            return Err(Error::invalid(format!("an upload has no part {number}"), hint));
        }
        let md5 = if md5 == ContentMd5::Left { ContentMd5::Kept } else { md5 };
        let (stored, lease) = self
            .take_in(&upload.name, ContentOptions { format: Some(Format::Bytes), md5, reading: None }, body)
            .await?;
        let part = Part { number, checksum: None, content: stored.manifest };
        Ok(StagedPart { upload: upload.id, name: upload.name.clone(), part, lease })
    }

    /// Adds a staged part to its upload, in the place of an earlier one with its number.
    pub async fn commit_part(&self, staged: StagedPart, checksum: Option<Checksum>) -> Result<Part> {
        let StagedPart { upload, name, part, lease } = staged;
        let (record, attributes) = (name_of(upload, part.number)?, Attributes { checksum, ..Attributes::default() });
        self.write_described(&record, &part.content, &attributes, &PutCondition::Always.into(), lease, &name).await?;
        Ok(Part { checksum: attributes.checksum, ..part })
    }

    /// The parts of an upload by number, after the number `after`; and whether more follow.
    pub async fn parts(&self, upload: UploadId, after: u32, limit: u32) -> Result<(Vec<Part>, bool)> {
        let folder = format!("{}/{PARTS}{upload}/", BucketName::SYSTEM);
        let mut parts: Vec<Part> = Vec::new();
        loop {
            let last = name_of(upload, parts.last().map_or(after.min(Part::NUMBER_MAX), |last| last.number))?;
            let (page, more) = self.metadata.list_stored(&folder, Some(last.as_str()), PAGE).await?;
            let is_last = !more || page.is_empty();
            for stored in page {
                if parts.len() == limit as usize {
                    return Ok((parts, true));
                }
                parts.push(Part::of(stored)?);
            }
            if is_last {
                return Ok((parts, false));
            }
        }
    }

    /// Reads those of these parts that exist, each by its name. It needs no listing.
    pub async fn find_parts(&self, upload: UploadId, numbers: Vec<u32>) -> Result<Vec<Part>> {
        let find = |number| async move { self.metadata.find_object(&name_of(upload, number)?).await };
        let found: Vec<_> = stream::iter(numbers).map(find).buffered(READ_AT_ONCE).try_collect().await?;
        found.into_iter().flatten().map(Part::of).collect()
    }

    /// Adds up the bytes of all parts of a bucket's uploads, as the reachable members know them.
    pub(crate) async fn surveyed_bytes_of_uploads(&self, bucket: &BucketName) -> Result<u64> {
        let records = format!("{}/{UPLOADS}{bucket}/", BucketName::SYSTEM);
        let mut ids = Vec::new();
        let note = |record: StoredObject| ids.extend(record.name.as_str().strip_prefix(&records).map(str::to_owned));
        self.metadata.survey_objects(&records, note).await?;
        let mut bytes = 0;
        for id in ids {
            let parts = format!("{}/{PARTS}{id}/", BucketName::SYSTEM);
            self.metadata.survey_objects(&parts, |part| bytes += part.manifest.bytes).await?;
        }
        Ok(bytes)
    }

    pub(super) async fn remove_parts(&self, upload: UploadId) -> Result<()> {
        let (parts, _) = self.parts(upload, 0, Part::NUMBER_MAX).await?;
        let remove = |part: Part| async move {
            self.metadata.remove(&name_of(upload, part.number)?, &PutCondition::Always.into(), false).await.map(drop)
        };
        stream::iter(parts).map(remove).buffer_unordered(REMOVED_AT_ONCE).try_collect().await
    }
}

fn name_of(upload: UploadId, number: u32) -> Result<ObjectName> {
    ObjectName::system(&format!("{PARTS}{upload}/{number:05}"))
}
