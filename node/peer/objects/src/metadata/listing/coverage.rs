//! Proves that a listing is complete.

use shoal_cluster::common::cluster_map::ClusterMap;
use shoal_placement::{FaultTolerance, Outage};
use shoal_types::{Error, PeerId, Result};

/// Tracks which members have answered a listing.
///
/// A majority of its acceptors knows each name. So the listing is complete once the silent members cannot be more
/// than a minority of any name's acceptors. That depends on their zones, and not only on their number.
pub(super) struct Coverage<'a> {
    /// Each group of the layout, with its silent members.
    groups: Vec<(&'a FaultTolerance, Outage<'a>)>,
}

impl<'a> Coverage<'a> {
    pub(super) fn new(layout: &'a ClusterMap) -> Self {
        Self { groups: layout.tolerances().iter().map(|group| (group, group.outage(|_| true))).collect() }
    }

    /// Counts a member's answer. Each member answers once.
    pub(super) fn add(&mut self, member: PeerId) {
        self.groups.iter_mut().for_each(|(_, silent)| silent.end_for(member));
    }

    pub(super) fn is_complete(&self) -> bool {
        self.groups.iter().all(|(_, silent)| silent.is_tolerated())
    }

    /// # Errors
    /// [`Error::NoQuorum`] unless the listing is complete. It counts the acceptors of the least covered name.
    pub(super) fn require(&self, prefix: &str) -> Result<()> {
        match self.groups.iter().find(|(_, silent)| !silent.is_tolerated()) {
            None => Ok(()),
            Some((group, silent)) => Err(Error::NoQuorum {
                what: format!("the names under '{prefix}'"),
                answered: (group.acceptors() - silent.missing_acceptors()) as u32,
                needed: (group.acceptors() - group.member_failures()) as u32,
            }),
        }
    }
}
