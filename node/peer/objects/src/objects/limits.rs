//! Stores the limits of buckets, each in `.shoal/limits/NAME`. They are apart from its other settings, which earlier
//! releases read.

use bytes::Bytes;
use shoal_cluster::common::ServiceFuture;
use shoal_types::{BucketLimits, BucketName, Error, Etag, Format, LimitsChange, Manifest, ObjectName, Result};

use crate::gc::lease::Lease;
use crate::metadata::conditional_write::PutCondition;
use crate::metadata::system_record::SystemRecord;
use crate::objects::{Objects, quota};

/// The folder of the records, in the mesh's own bucket.
pub const LIMITS: &str = SystemRecord::Limits.prefix();

/// Records that are listed in one page.
const PAGE: u32 = 200;

/// The attempts at a change while other peers make theirs.
const CHANGE_TRIES: u32 = 20;

impl Objects {
    /// The limits of a bucket now. Costs a quorum read.
    pub async fn limits(&self, bucket: &BucketName) -> Result<BucketLimits> {
        decode(self.metadata.read(&record_of(bucket)?).await?.as_ref())
    }

    /// The buckets that have limits, by name.
    pub async fn all_limits(&self) -> Result<Vec<(BucketName, BucketLimits)>> {
        let (mut all, mut after) = (Vec::new(), None::<String>);
        loop {
            let (records, more) = self.metadata.list_system(LIMITS, after.as_deref(), PAGE).await?;
            after = records.last().map(|record| record.name.to_string());
            for record in records {
                all.push((bucket_of(&record.name)?, decode(Some(&record.manifest))?));
            }
            if !more || after.is_none() {
                return Ok(all);
            }
        }
    }

    /// Changes the limits of a bucket and returns them. A quota holds for every write, at any peer, that begins after
    /// this has returned; that takes some seconds.
    pub fn change_limits<'a>(
        &'a self,
        bucket: &'a BucketName,
        change: &'a LimitsChange,
    ) -> ServiceFuture<'a, Result<BucketLimits>> {
        Box::pin(async move {
            let name = record_of(bucket)?;
            for _ in 0..CHANGE_TRIES {
                let found = self.metadata.read(&name).await?;
                let before = decode(found.as_ref())?;
                let limits = before.clone().changed(change)?;
                let condition = found.map_or(PutCondition::IfAbsent, |found| PutCondition::IfMatch(found.etag)).into();
                let stored = if limits == before {
                    Ok(())
                } else if limits == BucketLimits::default() {
                    self.metadata.remove(&name, &condition, false).await.map(drop)
                } else {
                    let record = self.manifest_of(shoal_stored::encode(&limits)?);
                    self.write_manifest(&name, &record, &condition, Lease::new(self)).await.map(drop)
                };
                match stored {
                    Err(Error::Conflict { .. }) => continue,
                    stored => stored?,
                }
                if change.quota_bytes.is_some() {
                    self.ports.clock.sleep(quota::FOLLOWED).await;
                }
                return Ok(limits);
            }
            Err(self.not_ready("too many change the limits of a bucket at once"))
        })
    }

    /// Removes the rules of a bucket that is removed, so that they delete nothing in a later one of its name.
    pub(super) async fn end_expiry(&self, bucket: &BucketName) -> Result<()> {
        let mut change = LimitsChange::default();
        change.expiry = Some(Vec::new());
        self.change_limits(bucket, &change).await.map(drop)
    }

    pub(crate) fn manifest_of(&self, content: Bytes) -> Manifest {
        Manifest {
            bytes: content.len() as u64,
            etag: Etag(blake3::hash(&content).to_hex().to_string()),
            md5: None,
            format: Format::Bytes,
            modified_ms: self.ports.clock.wall_ms(),
            chunks: Vec::new(),
            inline: Some(content),
            reading: None,
        }
    }
}

/// The bucket whose limits a record holds.
pub fn bucket_of(record: &ObjectName) -> Result<BucketName> {
    BucketName::new(record.key().trim_start_matches(LIMITS))
}

fn record_of(bucket: &BucketName) -> Result<ObjectName> {
    ObjectName::system(&format!("{LIMITS}{}", bucket.for_clients()?))
}

fn decode(record: Option<&Manifest>) -> Result<BucketLimits> {
    let Some(content) = record.and_then(|record| record.inline.as_ref()) else { return Ok(BucketLimits::default()) };
    shoal_stored::decode(content)
}
