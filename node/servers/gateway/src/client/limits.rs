//! The quotas of buckets, and their rules of expiry.

use reqwest::Method;
use shoal_types::{BucketName, LimitsChange};

use super::{Client, Result};
use crate::view::LimitsView;

impl Client {
    /// The buckets that have limits, by name.
    pub async fn all_limits(&self) -> Result<Vec<LimitsView>> {
        self.fetch(Method::GET, self.url(&["limits"])).await
    }

    /// The limits of a bucket. One with a quota is measured, which lists all of it.
    pub async fn limits(&self, bucket: &BucketName) -> Result<LimitsView> {
        self.parse(self.send(self.request(Method::GET, self.url(&["limits", bucket.as_str()]))).await?).await
    }

    /// Changes them. A change of the quota takes some seconds.
    pub async fn change_limits(&self, bucket: &BucketName, change: &LimitsChange) -> Result<LimitsView> {
        let request = self.request(Method::PATCH, self.url(&["limits", bucket.as_str()])).json(change);
        self.parse(self.send(request).await?).await
    }
}
