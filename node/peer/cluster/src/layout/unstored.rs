//! Lets a peer follow the layouts of its mesh while its disk cannot store them.

use std::sync::Arc;

use shoal_types::{Error, Layout, Result};

use crate::layout::manager::LayoutState;

impl LayoutState {
    /// Puts a later version of this mesh's layout into force.
    ///
    /// If the disk refuses it, the version is only published, so that this peer still serves clients through the
    /// other members. Its acceptor and its hints stay at the stored version, like those of a peer that is cut off.
    /// The answers to these hints lead here again, until the disk works.
    pub(super) async fn adopt_or_follow(&mut self, layout: Arc<Layout>) -> Result<()> {
        let later = self.layouts.layout().filter(|followed| followed.version > layout.version);
        let layout = later.map_or(layout, |later| later.layout().clone());
        match self.adopt(layout.clone(), true).await {
            Err(error @ (Error::DiskFull { .. } | Error::DiskFailed { .. })) => {
                if self.layouts.layout().is_none_or(|followed| followed.id() != layout.id()) {
                    tracing::warn!(%error, version = layout.version, "following a layout that cannot be stored");
                    self.layouts.disks.set_layout_unstored(true);
                    self.layouts.publish_layout(Some(layout.clone()));
                }
                Ok(())
            }
            adopted => adopted,
        }
    }
}
