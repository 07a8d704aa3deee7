//! Buckets and their settings.

use bytes::Bytes;
use shoal_objects::objects::bucket_records::BucketRemoval;
use shoal_types::{BucketChange, BucketName, BucketSettings, Result};

use super::Peer;

impl Peer {
    /// Creates a bucket that exists even while it is empty; returns whether it is new.
    pub async fn create_bucket(&self, bucket: &BucketName) -> Result<bool> {
        self.check_write("create a bucket", bucket.as_str())?;
        self.services.objects.create_bucket(bucket).await
    }

    /// When a bucket was created, in ms since the epoch, if it was or has an object.
    pub async fn find_bucket(&self, bucket: &BucketName) -> Result<Option<u64>> {
        self.check_read(bucket.as_str())?;
        self.services.objects.find_bucket(bucket).await
    }

    /// Whether a bucket exists, or did five seconds ago. Mostly free.
    pub async fn has_bucket(&self, bucket: &BucketName) -> Result<bool> {
        self.check_read(bucket.as_str())?;
        self.services.objects.has_bucket(bucket).await
    }

    /// Removes a bucket if it is empty, and aborts its uploads. Its settings and its history stay.
    pub async fn remove_bucket(&self, bucket: &BucketName) -> Result<BucketRemoval> {
        self.check_write("remove a bucket", bucket.as_str())?;
        self.services.objects.remove_bucket(bucket).await
    }

    /// The buckets that the caller may read, by name, with the times of their creation.
    pub async fn all_buckets(&self) -> Result<Vec<(BucketName, u64)>> {
        let mut buckets = self.services.objects.all_buckets().await?;
        buckets.retain(|(bucket, _)| self.caller.may_read(bucket.as_str()));
        Ok(buckets)
    }

    /// The document that says which web pages may use a bucket through S3.
    pub async fn bucket_cors(&self, bucket: &BucketName) -> Result<Option<Bytes>> {
        self.check_read(bucket.as_str())?;
        self.services.objects.cors(bucket).await
    }

    /// Replaces or removes that document. It gives nobody a right, so the right to write is enough.
    pub async fn set_bucket_cors(&self, bucket: &BucketName, document: Option<Bytes>) -> Result<()> {
        self.check_write("change CORS rules", bucket.as_str())?;
        self.services.objects.set_cors(bucket, document).await
    }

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
