//! The quotas of buckets, and their rules of expiry.

use shoal_types::{BucketLimits, BucketName, LimitsChange, Result};

use super::Peer;

impl Peer {
    /// The limits of a bucket.
    pub async fn limits(&self, bucket: &BucketName) -> Result<BucketLimits> {
        self.check_read(bucket.as_str())?;
        self.services.objects.limits(bucket).await
    }

    /// The buckets with limits that the caller may read, by name.
    pub async fn all_limits(&self) -> Result<Vec<(BucketName, BucketLimits)>> {
        let mut all = self.services.objects.all_limits().await?;
        all.retain(|(bucket, _)| self.caller.may_read(bucket.as_str()));
        Ok(all)
    }

    /// The bytes that count against the quota of a bucket. Lists all of it.
    pub async fn used_bytes(&self, bucket: &BucketName) -> Result<u64> {
        self.check_read(bucket.as_str())?;
        self.services.objects.used_bytes(bucket.for_clients()?).await
    }

    /// Changes the limits of a bucket and returns them. A quota holds for every write, at any peer, that begins after
    /// this has returned; that takes some seconds.
    ///
    /// # Errors
    /// [`Error::Invalid`](shoal_types::Error::Invalid) for impossible limits; nothing is changed then.
    pub async fn change_limits(&self, bucket: &BucketName, change: &LimitsChange) -> Result<BucketLimits> {
        self.check_admin(&format!("change the limits of the bucket '{bucket}'"))?;
        let limits = self.services.objects.change_limits(bucket, change).await?;
        self.services.kept_results.apply_result_budget(bucket).await?;
        Ok(limits)
    }
}
