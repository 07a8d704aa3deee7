//! The progress of repair on all peers.

use std::time::Duration;

use futures::{StreamExt, stream};
use shoal_messages::{Request, Response};
use shoal_types::{ClusterRecoveryStats, PeerId, RecoveryStats, Result};

use crate::services::Services;

impl Services {
    /// The progress of repair on all peers: `here` is that of this one. `None` if no
    /// peer sends anything.
    ///
    /// Others are asked only if an answer is likely: while the layout is joint, a
    /// member is unreachable, or this peer sends something itself. That costs a small
    /// call to each live peer, and [`ASKED_FOR`] at most.
    pub(crate) async fn cluster_recovery(&self, here: Option<RecoveryStats>) -> Result<Option<ClusterRecoveryStats>> {
        let mut mesh = ClusterRecoveryStats::default().with(here);
        let is_unsettled =
            self.layout().is_some_and(|layout| layout.is_joint() || !self.unavailable_members(&layout).is_empty());
        if here.is_some() || is_unsettled {
            let live: Vec<PeerId> = self.members.look(|table| table.live().map(|(peer, _)| peer).collect());
            mesh.silent = u32::try_from(live.len()).unwrap_or(u32::MAX);
            let frame = Request::RecoveryStats.encode()?;
            let asked = stream::iter(live).map(|peer| self.call_frame(peer, frame.clone()));
            let in_time = self.ports.clock.sleep(ASKED_FOR);
            let mut answers = std::pin::pin!(asked.buffer_unordered(ASKED_AT_ONCE).take_until(in_time));
            while let Some(answer) = answers.next().await {
                if let Ok(Response::RecoveryStats(stats)) = answer {
                    mesh = ClusterRecoveryStats { silent: mesh.silent.saturating_sub(1), ..mesh.with(stats) };
                }
            }
        }
        Ok((mesh.peers > 0).then_some(mesh))
    }
}

/// Peers asked at once how far they are.
const ASKED_AT_ONCE: usize = 64;

/// How long all of them together have to answer, so that one hanging peer does not
/// delay a status.
const ASKED_FOR: Duration = Duration::from_secs(1);
