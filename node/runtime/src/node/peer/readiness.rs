//! Whether a peer can serve, for health checks.

use std::time::Duration;

use shoal_types::BucketName;

use super::Peer;

/// How long a check waits for a quorum. Load balancers wait two seconds or more.
const CHECK_MAX: Duration = Duration::from_millis(1_500);

impl Peer {
    /// Whether this peer has read a register with a quorum within the last seconds. It needs no right, and is mostly free.
    pub async fn has_quorum(&self) -> bool {
        let read = async { self.services.metadata.bucket_settings(&BucketName::new(BucketName::SYSTEM)?).await };
        self.services.node.timeout("a health check", CHECK_MAX, read).await.is_ok()
    }
}
