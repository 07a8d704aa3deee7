//! Schedules background maintenance. It runs only under a settled layout, that is,
//! while no layout transition is in progress. Members may be away meanwhile.

use std::fmt::Display;
use std::sync::Arc;

use shoal_types::Result;

use crate::common::background;
use crate::common::cluster_map::ClusterMap;
use crate::common::fault_injection::InjectedBug;
use crate::layout::Layouts;

/// Rounds in a grace period.
pub const ROUNDS: u32 = 4;

/// How often in a round's interval a waiting task checks whether it can continue.
const CHECKS_PER_ROUND: u32 = 100;

impl Layouts {
    /// The layout, if it is settled and this peer is a member.
    pub fn settled_layout(&self) -> Option<Arc<ClusterMap>> {
        let layout = self.layout().filter(|layout| layout.involves(self.me) && !self.disks.is_layout_unstored())?;
        (!layout.is_joint() || self.has_injected(InjectedBug::ShedsUnasked)).then_some(layout)
    }

    /// Whether `layout` is settled and still in force.
    pub fn is_settled(&self, layout: &ClusterMap) -> bool {
        self.settled_layout().is_some_and(|now| now.id() == layout.id())
    }

    /// Waits for the next maintenance round, and returns its layout. A layout transition delays the round.
    pub async fn next_round(&self) -> Arc<ClusterMap> {
        self.ports.clock.sleep(self.config.timing.grace / ROUNDS).await;
        loop {
            if let Some(layout) = self.settled_layout() {
                return layout;
            }
            self.pause_round().await;
        }
    }

    /// Sleeps before a round checks again for a member or a layout.
    pub async fn pause_round(&self) {
        let timing = &self.config.timing;
        self.ports.clock.sleep(timing.tick.max(timing.grace / ROUNDS / CHECKS_PER_ROUND)).await;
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
