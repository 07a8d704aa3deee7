//! How full a peer's queues are.

use shoal_cluster::common::gauge::Gauge;

use crate::services::Services;

impl Services {
    /// All queues and caches of this peer, with their bounds.
    pub(crate) fn gauges(&self) -> Vec<Gauge> {
        let services = [
            self.jobs.gauges(),
            self.consensus.gauges(),
            self.chunks.gauges(),
            self.layouts.gauges(),
            self.membership.gauges(),
            self.relays.gauges(),
        ];
        services.concat()
    }
}
