//! Schedules background maintenance. It runs only while the cluster is stable: no
//! layout transition is in progress, and every member is reachable.

use std::fmt::Display;
use std::sync::Arc;

use shoal_types::Result;

use crate::common::background;
use crate::common::cluster_map::ClusterMap;
use crate::common::fault_injection::InjectedBug;
use crate::layout::Layouts;

/// Rounds in a grace period.
pub const ROUNDS: u32 = 4;

impl Layouts {
    /// The layout, if the cluster is stable.
    pub fn stable_layout(&self) -> Option<Arc<ClusterMap>> {
        let layout = self.layout().filter(|layout| layout.involves(self.me) && !self.disks.is_layout_unstored())?;
        if self.has_injected(InjectedBug::ShedsUnasked) {
            return Some(layout);
        }
        (!layout.is_joint() && self.unavailable_members(&layout).is_empty()).then_some(layout)
    }

    /// Waits for the next maintenance round in a stable cluster, and returns its
    /// layout.
    pub async fn next_stable_round(&self) -> Arc<ClusterMap> {
        loop {
            self.ports.clock.sleep(self.config.timing.grace / ROUNDS).await;
            if let Some(layout) = self.stable_layout() {
                return layout;
            }
        }
    }
}

/// Logs the number of items that a round has `done`, or its error, and records the round for its loop.
pub fn log(round: Result<usize>, done: impl Display, not_done: impl Display) {
    match background::record_round(round) {
        Ok(0) => {}
        Ok(count) => tracing::info!(count, "{done}"),
        Err(error) => tracing::info!(%error, "{not_done}"),
    }
}
