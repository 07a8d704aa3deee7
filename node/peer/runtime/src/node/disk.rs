//! Watches the disk of this peer, and tells the other peers while it fails or hangs.

use std::sync::Arc;
use std::time::Duration;

use futures::future::{BoxFuture, Either, select};
use futures::{FutureExt, StreamExt, stream};
use shoal_cluster::common::background;
use shoal_cluster::common::disks::DiskCall;
use shoal_cluster::common::shutdown::StopReason;
use shoal_messages::Request;
use shoal_types::{DiskState, PeerId, Result};

use crate::services::Services;

/// How often the disk is checked, which is also the watchdog's tick. A check costs the file system a few calls.
const LOOK_EVERY: Duration = Duration::from_secs(2);

/// How long a peer that stops waits for its store to prepare the next start.
const PREPARATION_TIME_MAX: Duration = Duration::from_secs(5);

impl Services {
    /// Checks the disk and drives its watchdog. A healthy peer sends no message for this.
    pub(crate) async fn watch_disk(self: Arc<Self>) {
        let mut check: Option<BoxFuture<'_, Result<()>>> = None;
        loop {
            // The watchdog must tick while the check hangs.
            let mut tick = self.ports.clock.sleep(LOOK_EVERY);
            match check.take() {
                None => tick.await,
                Some(running) => match select(running, &mut tick).await {
                    Either::Left((checked, rest)) => {
                        let _ = background::record_round(checked);
                        rest.await;
                    }
                    Either::Right(((), running)) => check = Some(running),
                },
            }
            check.get_or_insert_with(|| self.check_disk().boxed());
            let was_sick = self.disks.is_sick(self.me);
            let failure = self.tick_disks();
            if was_sick || failure.is_some() {
                self.report_disk(failure);
            }
        }
    }

    /// Stops the peer once its data directory is gone: it could find nothing that it
    /// claims to hold, and the sooner it counts as dead, the sooner others replace its
    /// copies. A disk that is full or fails can still be read, and the peer stays. A
    /// disk that fills has the mesh collect garbage at once.
    async fn check_disk(&self) -> Result<()> {
        let store = self.ports.store.clone();
        let ask = move || Ok((store.usage().unwrap_or_default(), store.disk(), store.is_filling()));
        let (usage, state, is_filling) = self.on_disk(DiskCall::Status, ask).await?;
        if is_filling {
            self.gc.relieve_disk();
        }
        if let DiskState::Gone { why } = &state {
            self.shutdown.notify(StopReason::Failed(format!("its data directory is gone: {why}")));
        }
        self.disks.note_status(usage, state);
        Ok(())
    }

    /// Lets the store save what makes the next start faster. If that fails, the start is only slower.
    pub(super) async fn prepare_next_start(&self) {
        let store = self.ports.store.clone();
        let prepared = self.on_disk(DiskCall::Status, move || {
            store.prepare_next_start();
            Ok(())
        });
        if let Err(error) = self.timeout("preparing the next start", PREPARATION_TIME_MAX, prepared).await {
            tracing::info!(%error, "the store has not prepared the next start");
        }
    }

    /// Tells all live peers. A lost report does no harm: that of a failure is repeated, and expires otherwise.
    fn report_disk(&self, failure: Option<String>) {
        let Ok(frame) = Request::Disk { failure }.encode() else { return };
        let peers: Vec<PeerId> = self.members.look(|table| table.live().map(|(peer, _)| peer).collect());
        let transport = self.ports.transport.clone();
        self.spawn("disk report", async move {
            let tell = |peer| transport.call(peer, frame.clone(), LOOK_EVERY).map(drop);
            stream::iter(peers).for_each_concurrent(None, tell).await;
        });
    }
}
