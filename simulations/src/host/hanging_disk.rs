//! A disk that neither completes nor fails its operations.

use std::time::Duration;

use super::HostId;
use crate::world::World;

impl World {
    /// Holds back all blocking work of a host until [`World::resume_disk`]. Its network and its timers keep running.
    pub(crate) fn hang_disk(&self, id: HostId) {
        self.state().hosts[id.index()].hung_work.get_or_insert_default();
    }

    /// Performs the work that was held back, in its order.
    pub(crate) fn resume_disk(&self, id: HostId) {
        let mut state = self.state();
        for event in state.hosts[id.index()].hung_work.take().unwrap_or_default() {
            state.heap.push(Duration::ZERO, event);
        }
    }
}
