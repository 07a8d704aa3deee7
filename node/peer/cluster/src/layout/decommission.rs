//! Stops a peer that has left the layout, once its data is handed over.
//!
//! The others have checked that before they released it, unless it was unreachable
//! then. So it makes one more full round of repair under the layout without it.
//!
//! A joint layout is decided by the old owners. If too many of them stopped as soon as
//! they knew that it had settled, the others could never learn that. So the peer also
//! waits until a majority of the remaining members knows.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::sync::atomic::Ordering::Relaxed;

use futures::StreamExt;
use shoal_messages::Request;
use shoal_types::{PeerId, Result};

use crate::common::fault_injection::InjectedBug;
use crate::common::shutdown::StopReason;
use crate::layout::Layouts;
use crate::layout::manager::LayoutState;

impl LayoutState {
    /// Stops this peer once its data is handed over and a majority of the remaining
    /// members knows the layout without it.
    pub(super) fn start_decommission(&self) {
        if self.going.swap(true, Relaxed) {
            return;
        }
        let (layouts, going) = (self.layouts.clone(), self.going.clone());
        self.layouts.spawn("farewell", async move {
            if let Err(error) = layouts.decommission().await {
                tracing::warn!(%error, "this peer has left and cannot stop");
            }
            going.store(false, Relaxed);
        });
    }
}

impl Layouts {
    /// Tries again every tick, however long it takes. Returns early if the peer is to
    /// stay after all, or is added again.
    async fn decommission(self: &Arc<Self>) -> Result<()> {
        let mut knowing: BTreeSet<PeerId> = BTreeSet::new();
        loop {
            let layout = self.require_layout()?;
            if !self.info().leaves || layout.involves(self.me) {
                return Ok(());
            }
            // In its first round it may have had no links.
            let is_handed_over =
                |missed: Vec<PeerId>| missed.iter().all(|peer| !self.is_live(*peer) || self.disks.is_sick(*peer));
            let has_handed_over = self.rebalance_status.missed(layout.id()).is_some_and(is_handed_over);
            let is_hasty =
                self.has_injected(InjectedBug::GoesUntold) || self.has_injected(InjectedBug::GoesWithoutLook);
            if !has_handed_over && !is_hasty {
                // It was unreachable when the others released it, or received data
                // late.
                self.ports.clock.sleep(self.config.timing.tick).await;
                continue;
            }
            let staying = layout.voters();
            let remaining = staying.iter().map(|member| member.id).filter(|peer| !knowing.contains(peer));
            let remaining: Vec<PeerId> = remaining.filter(|peer| self.is_live(*peer)).collect();
            let frame = Request::LayoutLearn(layout.layout().as_ref().clone()).encode()?;
            knowing.extend(self.announce(&frame, remaining).collect::<Vec<_>>().await);
            let known = staying.iter().filter(|member| knowing.contains(&member.id)).count();
            if known > staying.len() / 2 || self.has_injected(InjectedBug::GoesUntold) {
                break;
            }
            self.ports.clock.sleep(self.config.timing.tick).await;
        }
        tracing::info!("data handed over, stopping");
        self.membership.forget_leaving().await?;
        self.shutdown.notify(StopReason::Left);
        Ok(())
    }
}
