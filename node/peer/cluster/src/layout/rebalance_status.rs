//! Whether this peer has sent its data to the owners under a layout.

use parking_lot::Mutex;
use shoal_types::{Error, LayoutId, PeerId, Result};

/// Written by `repair` after each round. A joint layout ends, and a peer that
/// leaves goes, only when this shows that the data has been handed over.
#[derive(Default)]
pub struct RebalanceStatus(Mutex<RebalanceState>);

#[derive(Default)]
struct RebalanceState {
    /// The last full round that succeeded: its layout, and the members that were
    /// unreachable and received nothing.
    completed: Option<(LayoutId, Vec<PeerId>)>,
    /// The disk error of the last round.
    disk_error: Option<(LayoutId, Error)>,
}

impl RebalanceStatus {
    /// A full round under that layout has succeeded, without the `missed` members.
    pub fn complete(&self, layout: LayoutId, missed: Vec<PeerId>) {
        self.0.lock().completed = Some((layout, missed));
    }

    /// Sets which disk kept the last round from its end, and how, if one did.
    pub fn set_disk_error(&self, error: Option<(LayoutId, Error)>) {
        self.0.lock().disk_error = error;
    }

    /// The members that received nothing in the last full round under that
    /// layout. `None` until one has succeeded.
    pub(crate) fn missed(&self, layout: LayoutId) -> Option<Vec<PeerId>> {
        self.0.lock().completed.clone().filter(|(done, _)| *done == layout).map(|(_, missed)| missed)
    }

    /// The same, for a member that asks.
    ///
    /// # Errors
    /// That of the disk because of which no round has succeeded.
    pub fn report(&self, layout: LayoutId) -> Result<Option<Vec<PeerId>>> {
        // A disk error after a round that succeeded takes nothing of it back.
        if let Some(missed) = self.missed(layout) {
            return Ok(Some(missed));
        }
        match self.0.lock().disk_error.clone().filter(|(of, _)| *of == layout) {
            Some((_, error)) => Err(error),
            None => Ok(None),
        }
    }
}
