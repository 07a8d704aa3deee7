//! How durable the chunks of a bucket are.

use shoal_types::{BucketSettings, ReplicationFactor};

/// How many copies of a chunk are made, and how many are waited for.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub struct Durability {
    /// Copies of each (R).
    pub copies: ReplicationFactor,
    /// Copies that are synced before a put returns (W); `None` waits for all. The
    /// others follow.
    pub synced: Option<u8>,
}

impl From<BucketSettings> for Durability {
    fn from(settings: BucketSettings) -> Self {
        Self { copies: settings.copies(), synced: settings.write_copies }
    }
}
