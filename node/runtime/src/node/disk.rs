//! Watches whether the data directory still exists, and whether its disk fills.

use std::sync::Arc;
use std::time::Duration;

use shoal_cluster::common::shutdown::StopReason;
use shoal_types::DiskState;

use crate::services::Services;

/// How often it is checked. A check costs the file system a call or two.
const LOOK_EVERY: Duration = Duration::from_secs(2);

impl Services {
    /// Stops the peer once its data directory is gone: it could find nothing that it
    /// claims to hold, and the sooner it counts as dead, the sooner others replace its
    /// copies. A disk that is full or fails to sync can still be read, and the peer
    /// stays. A disk that fills has the mesh collect garbage at once.
    pub(crate) async fn watch_disk(self: Arc<Self>) {
        loop {
            self.ports.clock.sleep(LOOK_EVERY).await;
            let store = self.ports.store.clone();
            let state = self.blocking(move || Ok((store.disk(), store.is_filling()))).await;
            if let Ok((_, true)) = state {
                self.gc.relieve_disk();
            }
            if let Ok((DiskState::Gone { why }, _)) = state {
                self.shutdown.notify(StopReason::Failed(format!("its data directory is gone: {why}")));
                return;
            }
        }
    }
}
