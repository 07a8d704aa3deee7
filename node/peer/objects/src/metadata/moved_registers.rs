//! Hands registers over to their new acceptors while the layout is joint.

use futures::{StreamExt, stream};
use parking_lot::Mutex;
use shoal_cluster::common::cluster_map::ClusterMap;
use shoal_cluster::consensus::register_scan::{self, ScanPosition};
use shoal_types::{LayoutId, RegisterKey, Result};

use crate::metadata::Metadata;

/// Registers rewritten at once.
const REGISTERS_AT_ONCE: usize = 16;

/// The first register that this peer has not handed over under a layout, or `None` after the last.
///
/// Later writes under the same layout reach both groups of acceptors, so no register is handed over twice.
#[derive(Default)]
pub(super) struct HandoverCursor(Mutex<Option<(LayoutId, Option<ScanPosition>)>>);

impl HandoverCursor {
    fn position(&self, layout: LayoutId) -> Option<ScanPosition> {
        match &*self.0.lock() {
            Some((known, position)) if *known == layout => position.clone(),
            Some(_) | None => Some(register_scan::FIRST),
        }
    }

    fn advance(&self, layout: LayoutId, position: Option<ScanPosition>) {
        *self.0.lock() = Some((layout, position));
    }
}

/// A step of a handover.
pub(crate) enum HandoverProgress {
    /// So many more registers have to move.
    Found(u64),
    Moved,
}

impl Metadata {
    /// Makes the value of each register here known to a majority of its new acceptors. Resumes after an error.
    ///
    /// Costs a scan of the local registers, and a quorum read of each whose acceptors change.
    pub(crate) async fn rewrite_moved_registers(
        &self,
        layout: &ClusterMap,
        note: impl Fn(HandoverProgress),
    ) -> Result<()> {
        while let Some(begin) = self.handover.position(layout.id()) {
            let (store, kind) = (self.ports.store.clone(), begin.0);
            let (page, next) = self.blocking(move || register_scan::page(&*store, begin)).await?;
            let moved = Vec::from_iter(page.into_iter().map(|entry| entry.key).filter(|key| is_moved(layout, key)));
            note(HandoverProgress::Found(moved.len() as u64));
            let mut reads = stream::iter(moved)
                .map(|key| async move { self.quorum_read(&key).await.map(|_| key) })
                .buffered(REGISTERS_AT_ONCE);
            while let Some(key) = reads.next().await {
                self.handover.advance(layout.id(), Some((kind, key?.place())));
                note(HandoverProgress::Moved);
            }
            self.handover.advance(layout.id(), next);
        }
        Ok(())
    }
}

fn is_moved(layout: &ClusterMap, key: &RegisterKey) -> bool {
    let Some(acceptors) = key.placed_by().map(|name| layout.acceptors(name)) else { return false };
    acceptors.previous.is_some_and(|previous| {
        previous.len() != acceptors.current.len() || previous.iter().any(|peer| !acceptors.current.contains(peer))
    })
}
