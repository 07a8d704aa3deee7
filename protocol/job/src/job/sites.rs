//! Gives each task a site, if the job's peers are at several. `docs/design/sites.md` has the rules.
//!
//! A task prefers only peers of its site, and no other peer takes it, unless it is [offloaded](super::offload).

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use shoal_types::PeerId;

use super::task_placement::{SCATTERED_TASKS_MAX, in_runs, spread};
use super::{Job, Place, Worker};
use crate::stage::Stage;

/// Names a site, by one of its peers.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub struct SiteId(pub PeerId);

/// Where a peer is.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Location {
    pub site: SiteId,
    /// From the coordinator; zero at its site.
    pub round_trip: Duration,
}

#[derive(Debug, Default)]
pub(super) struct JobSites {
    /// Empty while all peers are at one site. Lost peers stay, so that a death does not move the job.
    locations: BTreeMap<PeerId, Location>,
    /// The site of the job's shuffles.
    pub(super) home: Option<SiteId>,
    /// What the sites of tasks follow from: each peer's site, and whether it was usable.
    assumed: BTreeMap<PeerId, (SiteId, bool)>,
    /// The tasks whose chunks each site holds.
    scans: BTreeMap<SiteId, usize>,
    /// The most slots that each site has had.
    slots: BTreeMap<SiteId, u32>,
}

impl JobSites {
    pub(super) fn site_of(&self, peer: PeerId) -> SiteId {
        self.locations.get(&peer).map_or(SiteId(peer), |location| location.site)
    }

    pub(super) fn round_trip(&self, peer: PeerId) -> Duration {
        self.locations.get(&peer).map_or(Duration::ZERO, |location| location.round_trip)
    }
}

impl Job {
    /// Tells where peers are. After the first call, each new peer needs a location before it is up.
    pub fn locate(&mut self, locations: impl IntoIterator<Item = (PeerId, Location)>) {
        self.sites.locations.extend(locations);
    }

    /// Whether [`Job::locate`] has told of any peer.
    pub fn has_sites(&self) -> bool {
        !self.sites.locations.is_empty()
    }

    /// Whether a peer is at the site of a task.
    pub(super) fn is_at_site_of(&self, (at, partition): Place, peer: PeerId) -> bool {
        self.stages[at].sites.get(partition).is_none_or(|site| *site == self.sites.site_of(peer))
    }

    /// The usable peers of a site, with their slots.
    pub(super) fn slots_at(&self, site: SiteId) -> impl Iterator<Item = (PeerId, u32)> {
        let there = self.workers.iter().filter(move |(peer, it)| it.is_usable() && self.sites.site_of(**peer) == site);
        there.map(|(peer, worker)| (*peer, worker.slots))
    }

    /// Renews the sites of tasks if the peers have changed. One that only joins costs no walk over the tasks.
    pub(super) fn assign_sites(&mut self) {
        if !self.has_sites() || !self.workers.values().any(Worker::is_usable) {
            return;
        }
        let is_stale =
            self.sites.home.is_none() || self.sites.assumed.iter().any(|(peer, it)| self.standing(*peer) != *it);
        if is_stale {
            self.sites.scans = self.count_scans();
        }
        let Some(home) = self.choose_home() else { return };
        if self.sites.home.replace(home) == Some(home) && !is_stale {
            return;
        }
        for at in 0..self.stages.len() {
            let (sites, preferred) = self.place_stage(&self.stages[at], home);
            self.stages[at].assign(sites, spread(preferred));
        }
        let named = self.stages.iter().flat_map(|stage| stage.named().iter().flatten());
        let peers: BTreeSet<PeerId> = named.chain(self.workers.keys()).copied().collect();
        self.sites.assumed = peers.into_iter().map(|peer| (peer, self.standing(peer))).collect();
    }

    fn standing(&self, peer: PeerId) -> (SiteId, bool) {
        (self.sites.site_of(peer), self.workers.get(&peer).is_some_and(Worker::is_usable))
    }

    fn count_scans(&self) -> BTreeMap<SiteId, usize> {
        let mut scans = BTreeMap::new();
        for holders in self.stages.iter().flat_map(|stage| (0..stage.tasks.len()).map(|task| stage.holders(task))) {
            for site in holders.iter().map(|peer| self.sites.site_of(*peer)).collect::<BTreeSet<_>>() {
                *scans.entry(site).or_default() += 1;
            }
        }
        scans
    }

    /// The site with the most of the job's data, then with the most slots that it can use, then the nearest.
    fn choose_home(&mut self) -> Option<SiteId> {
        let mut usable: BTreeMap<SiteId, (u32, Duration)> = BTreeMap::new();
        for (peer, worker) in self.workers.iter().filter(|(_, worker)| worker.is_usable()) {
            usable.entry(self.sites.site_of(*peer)).or_insert((0, self.sites.round_trip(*peer))).0 += worker.slots;
        }
        let widest = self.stages.iter().map(|stage| stage.tasks.len() as u32).max()?;
        let JobSites { scans, slots, home, .. } = &mut self.sites;
        let best = usable.into_iter().max_by_key(|(site, (slots_now, round_trip))| {
            let most = slots.entry(*site).or_default();
            *most = (*most).max(*slots_now).min(widest);
            (scans.get(site).copied(), *most, *home == Some(*site), std::cmp::Reverse(*round_trip))
        });
        best.map(|(site, _)| site)
    }

    /// The site and the preferred peers of each task. A scan leaves home only for chunks that are not there.
    fn place_stage(&self, stage: &Stage, home: SiteId) -> (Vec<SiteId>, Vec<Vec<PeerId>>) {
        let is_wide = stage.tasks.len() > SCATTERED_TASKS_MAX as usize;
        let runs = if is_wide { in_runs(&self.slots_at(home).collect(), stage.tasks.len()) } else { Vec::new() };
        let place = |(partition, named): (usize, &Vec<PeerId>)| {
            let holders = || stage.holders(partition).iter().map(|peer| self.standing(*peer));
            let elsewhere = holders().find(|(_, is_usable)| *is_usable).filter(|_| holders().all(|it| it.0 != home));
            let site = elsewhere.map_or(home, |(site, _)| site);
            match runs.get(partition).filter(|_| holders().len() == 0) {
                Some(peer) => (site, vec![*peer]),
                None => (site, named.iter().copied().filter(|peer| self.sites.site_of(*peer) == site).collect()),
            }
        };
        stage.named().iter().enumerate().map(place).unzip()
    }
}
