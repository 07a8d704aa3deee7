//! Tells the scheduler at which site each peer is.

use std::collections::BTreeMap;
use std::time::Duration;

use shoal_job::{Action, Location, SiteId};
use shoal_types::PeerId;

use super::CoordinatorState;
use crate::capabilities::executors::Executor;

/// How long the first tasks of programs wait until far peers have said whether they run any.
const PERMISSIONS_WAIT: Duration = Duration::from_secs(1);

#[derive(Default)]
pub(super) struct Locations {
    /// The version of the sites that the scheduler has.
    version: Option<u64>,
    waits_until: Option<Duration>,
}

impl CoordinatorState {
    /// Tells the scheduler where these peers are, unless all are near.
    pub(super) fn locate(&mut self, peers: &BTreeMap<PeerId, Executor>) {
        let (Some(job), jobs) = (&mut self.job, &self.jobs) else { return };
        self.locations.version = Some(jobs.sites_version());
        let sites = jobs.sites();
        if !job.has_sites() && peers.keys().all(|peer| sites.site_of(*peer).is_none()) {
            return;
        }
        job.locate(peers.keys().map(|&peer| {
            // A peer that is not measured yet counts as a site of its own.
            let site = sites.site_of(peer).unwrap_or(if jobs.is_near(peer) { jobs.me } else { peer });
            (peer, Location { site: SiteId(site), round_trip: jobs.far_round_trip(peer).unwrap_or_default() })
        }));
    }

    pub(super) fn locate_if_changed(&mut self) -> Vec<Action> {
        let has_sites = self.job.as_ref().is_some_and(|job| job.has_sites() || !self.jobs.sites().is_empty());
        let is_stale = has_sites && self.locations.version != Some(self.jobs.sites_version());
        if is_stale { self.members(None) } else { Vec::new() }
    }

    /// Whether the first tasks wait for far peers. Near ones answer first, and would take tasks whose data is far.
    pub(super) fn awaits_far_permissions(&mut self) -> bool {
        let (jobs, now) = (&self.jobs, self.jobs.ports.clock.now());
        let is_awaited = |(peer, it): (PeerId, Executor)| {
            jobs.is_far(peer) && jobs.capabilities.program_peers.known(peer, it.incarnation).is_none()
        };
        let waits = self.runs_programs()
            && self.workers.is_empty()
            && jobs.capabilities.same_build().into_iter().any(is_awaited)
            && now < *self.locations.waits_until.get_or_insert(now + PERMISSIONS_WAIT);
        if waits {
            // The next tick looks again.
            self.locations.version = None;
        }
        waits
    }
}
