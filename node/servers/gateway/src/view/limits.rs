use serde::{Deserialize, Serialize};
use shoal_types::{BucketLimits, BucketName, ExpiryRule};

/// The quota of a bucket, and its rules of expiry.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
#[non_exhaustive]
pub struct LimitsView {
    pub name: String,
    pub quota_bytes: Option<u64>,
    /// What counts against the quota; `null` without one, and in a list.
    pub used_bytes: Option<u64>,
    pub expiry: Vec<ExpiryRule>,
}

impl LimitsView {
    pub(crate) fn new(name: &BucketName, limits: BucketLimits) -> Self {
        Self { name: name.to_string(), quota_bytes: limits.quota_bytes, used_bytes: None, expiry: limits.expiry }
    }
}
