//! Buckets that exist while they are empty.
//!
//! A bucket exists if it has a record, `.shoal/buckets/NAME`, or an object. The time of the
//! record is that of its creation.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use futures::{StreamExt, stream};
use parking_lot::Mutex;
use shoal_cluster::common::ServiceFuture;
use shoal_types::{BucketName, Error, Format, ListEntry, ListQuery, Manifest, ObjectName, Result};

use crate::metadata::conditional_write::PutCondition;
use crate::metadata::system_record::SystemRecord;
use crate::objects::Objects;

/// The folder of the records, in the mesh's own bucket.
const RECORDS: &str = SystemRecord::Bucket.prefix();

/// How long a bucket counts as existing after it was found.
const FRESH: Duration = Duration::from_secs(5);

/// Buckets that are remembered so.
const KNOWN_MAX: usize = 4_096;

/// How many objects are read to prove that their bucket exists.
const PROBED_OBJECTS_MAX: usize = 16;

/// The buckets that were found lately, and when.
#[derive(Default)]
pub(super) struct KnownBuckets(Mutex<BTreeMap<BucketName, Duration>>);

/// The outcome of removing a bucket.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum BucketRemoval {
    Removed,
    Absent,
    NotEmpty,
}

impl Objects {
    /// Creates a bucket; returns whether it is new.
    pub async fn create_bucket(self: &Arc<Self>, bucket: &BucketName) -> Result<bool> {
        Ok(self.find_bucket(bucket).await?.is_none() && self.record_bucket(bucket, self.ports.clock.wall_ms()).await?)
    }

    /// When a bucket was created, in ms since the epoch, if it exists.
    ///
    /// A bucket that has only objects gets its record here. Otherwise it would vanish under a
    /// client that removes the last of them.
    pub async fn find_bucket(self: &Arc<Self>, bucket: &BucketName) -> Result<Option<u64>> {
        match self.find_or_record_bucket(bucket).await {
            Err(cause @ Error::NoQuorum { .. }) => self.time_of_any_object(bucket).await.map(Some).ok_or(cause),
            found => found,
        }
    }

    /// One readable object proves that its bucket exists, without the bucket's record or a listing.
    async fn time_of_any_object(&self, bucket: &BucketName) -> Option<u64> {
        let names = self.metadata.survey_names(bucket.as_str(), None).await.ok()?;
        for name in names.iter().take(PROBED_OBJECTS_MAX) {
            if let Ok(Some(manifest)) = self.metadata.read(name).await {
                return Some(manifest.modified_ms);
            }
        }
        None
    }

    async fn find_or_record_bucket(self: &Arc<Self>, bucket: &BucketName) -> Result<Option<u64>> {
        if let Some(record) = self.metadata.read(&record_of(bucket)?).await? {
            return Ok(Some(record.modified_ms));
        }
        let Some(created_ms) = self.time_of_first_object(bucket).await? else { return Ok(None) };
        if let Err(error) = self.record_bucket(bucket, created_ms).await {
            tracing::info!(%error, %bucket, "a bucket could not be recorded");
        }
        Ok(Some(created_ms))
    }

    /// Whether a bucket exists, or did five seconds ago. Mostly free.
    pub async fn has_bucket(self: &Arc<Self>, bucket: &BucketName) -> Result<bool> {
        let now = self.ports.clock.now();
        if self.known_buckets.0.lock().get(bucket).is_some_and(|found| now < *found + FRESH) {
            return Ok(true);
        }
        let exists = self.find_bucket(bucket).await?.is_some();
        let mut known = self.known_buckets.0.lock();
        known.retain(|_, found| now < *found + FRESH);
        if exists && known.len() < KNOWN_MAX {
            known.insert(bucket.clone(), now);
        }
        Ok(exists)
    }

    /// Removes an empty bucket and its rules of expiry and CORS, and aborts its uploads. Its settings and its history
    /// stay. An object that is put meanwhile keeps the bucket in existence.
    pub fn remove_bucket<'a>(self: &'a Arc<Self>, bucket: &'a BucketName) -> ServiceFuture<'a, Result<BucketRemoval>> {
        Box::pin(async move {
            let record = record_of(bucket)?;
            if self.time_of_first_object(bucket).await?.is_some() {
                return Ok(BucketRemoval::NotEmpty);
            }
            self.abort_uploads_of(bucket).await?;
            self.end_expiry(bucket).await?;
            self.set_cors(bucket, None).await?;
            let was_there = self.metadata.remove(&record, &PutCondition::Always.into(), false).await?;
            self.known_buckets.0.lock().remove(bucket);
            Ok(if was_there { BucketRemoval::Removed } else { BucketRemoval::Absent })
        })
    }

    /// All buckets by name, with the times of their creation.
    pub async fn all_buckets(&self) -> Result<Vec<(BucketName, u64)>> {
        let mut buckets = BTreeMap::new();
        for entry in self.all_in_folder(&format!("{}/{RECORDS}", BucketName::SYSTEM)).await? {
            if let ListEntry::Object(record) = entry {
                buckets.insert(BucketName::new(record.key)?, record.modified_ms);
            }
        }
        for entry in self.all_in_folder("").await? {
            let bucket = BucketName::new(entry.key().trim_end_matches('/'))?;
            if bucket.as_str() != BucketName::SYSTEM
                && !buckets.contains_key(&bucket)
                && let Some(created_ms) = self.time_of_first_object(&bucket).await?
            {
                buckets.insert(bucket, created_ms);
            }
        }
        Ok(buckets.into_iter().collect())
    }

    /// The objects and folders directly in a folder.
    pub(super) async fn all_in_folder(&self, folder: &str) -> Result<Vec<ListEntry>> {
        let mut query = ListQuery { delimiter: Some("/".into()), limit: ListQuery::LIMIT_MAX, ..ListQuery::default() };
        let mut all = Vec::new();
        loop {
            let page = self.metadata.list_keys(folder, &query).await?;
            query.after = page.entries.last().map(|entry| entry.key().to_owned());
            all.extend(page.entries);
            if !page.is_truncated {
                return Ok(all);
            }
        }
    }

    async fn time_of_first_object(&self, bucket: &BucketName) -> Result<Option<u64>> {
        let page = self.metadata.list_keys(&format!("{bucket}/"), &ListQuery::default()).await?;
        Ok(match page.entries.first() {
            Some(ListEntry::Object(first)) => Some(first.modified_ms),
            Some(ListEntry::Prefix(_)) | None => None,
        })
    }

    /// Writes the record of a bucket; `false` if it has one.
    async fn record_bucket(self: &Arc<Self>, bucket: &BucketName, created_ms: u64) -> Result<bool> {
        let name = record_of(bucket)?;
        let (empty, lease) = self.take_in(&name, Format::Bytes.into(), stream::empty().boxed()).await?;
        let record = Manifest { modified_ms: created_ms, ..empty.manifest };
        match self.write_manifest(&name, &record, &PutCondition::IfAbsent.into(), lease).await {
            Err(error @ Error::Conflict { .. }) if !error.is_in_doubt() => Ok(false),
            written => written.map(|_| true),
        }
    }
}

fn record_of(bucket: &BucketName) -> Result<ObjectName> {
    ObjectName::system(&format!("{RECORDS}{}", bucket.for_clients()?))
}
