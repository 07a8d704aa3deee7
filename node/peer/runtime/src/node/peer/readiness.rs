//! Whether a peer can serve, for health checks.

use std::time::Duration;

use shoal_types::{BucketName, Result};

use super::Peer;

/// How long a check waits for a quorum. Load balancers wait two seconds or more.
const CHECK_MAX: Duration = Duration::from_millis(1_500);

impl Peer {
    /// Waits until a peer that has just started has found or founded its mesh, for a few seconds at most.
    pub async fn await_mesh(&self) {
        self.services.await_first_layout().await;
    }

    /// Like [`Peer::await_mesh`], and fails if there is still none.
    pub(super) async fn require_mesh(&self) -> Result<()> {
        self.await_mesh().await;
        self.services.require_layout().map(drop)
    }

    /// Whether this peer has read a register with a quorum within the last seconds. It needs no right, and is mostly free.
    pub async fn has_quorum(&self) -> bool {
        let read = async { self.services.metadata.bucket_settings(&BucketName::new(BucketName::SYSTEM)?).await };
        self.services.node.timeout("a health check", CHECK_MAX, read).await.is_ok()
    }
}
