//! Stores the CORS rules of buckets, each in `.shoal/cors/NAME`. Only the S3 endpoint reads what they say.

use bytes::Bytes;
use shoal_types::{BucketName, ObjectName, Result};

use crate::gc::lease::Lease;
use crate::metadata::conditional_write::PutCondition;
use crate::metadata::system_record::SystemRecord;
use crate::objects::Objects;

impl Objects {
    /// The CORS document of a bucket. Costs a quorum read.
    pub async fn cors(&self, bucket: &BucketName) -> Result<Option<Bytes>> {
        Ok(self.metadata.read(&record_of(bucket)?).await?.and_then(|record| record.inline))
    }

    /// Replaces or removes the CORS document of a bucket. It must fit a register.
    pub async fn set_cors(&self, bucket: &BucketName, document: Option<Bytes>) -> Result<()> {
        let (name, always) = (record_of(bucket)?, PutCondition::Always.into());
        match document {
            Some(it) => self.write_manifest(&name, &self.manifest_of(it), &always, Lease::new(self)).await.map(drop),
            None => self.metadata.remove(&name, &always, false).await.map(drop),
        }
    }
}

fn record_of(bucket: &BucketName) -> Result<ObjectName> {
    SystemRecord::Cors.name(bucket.for_clients()?)
}
