//! The settings of buckets.

use shoal_types::{BucketChange, BucketName, BucketSettings, Result};

use super::Peer;

impl Peer {
    /// The settings of a bucket.
    pub async fn bucket(&self, bucket: BucketName) -> Result<BucketSettings> {
        self.check_read(bucket.as_str())?;
        self.services.metadata.bucket_settings(&bucket).await
    }

    /// Buckets with settings of their own, by name.
    pub async fn buckets(&self) -> Result<Vec<(BucketName, BucketSettings)>> {
        let mut buckets = self.services.metadata.list_buckets().await?;
        buckets.retain(|(bucket, _)| self.caller.may_read(bucket.as_str()));
        Ok(buckets)
    }

    /// Changes the settings of a bucket and returns them. They hold for every put, at
    /// any peer, that begins after this has returned; that takes some seconds.
    ///
    /// # Errors
    /// [`Error::Invalid`] for impossible settings; nothing is changed then.
    pub async fn change_bucket(&self, bucket: BucketName, change: BucketChange) -> Result<BucketSettings> {
        self.check_admin(&format!("change the settings of the bucket '{bucket}'"))?;
        self.check_read(bucket.as_str())?;
        self.services.metadata.change_bucket(&bucket, change).await
    }
}
