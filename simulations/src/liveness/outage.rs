//! The failures that stay in place during the liveness check.

use std::collections::{BTreeMap, BTreeSet};

use serde::Deserialize;
use shoal_types::{Error, Result};

use super::Liveness;
use super::tolerance::Members;
use crate::faults::Victims;
use crate::host::{Death, HostId};
use crate::random::Random;
use crate::world::World;

/// The error of a hardware clock that runs in local time.
const CLOCK_ERROR_MS: i64 = 2 * 3_600_000;

/// How a member fails.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub(super) enum FailureKind {
    Kill,
    Power,
    ClockAhead,
    ClockBehind,
    DiskReadOnly,
    ChunksReadOnly,
    DiskFull,
    DiskHangs,
}

/// One `[[liveness.outage]]` of a scenario.
#[derive(Debug, Clone, PartialEq, Deserialize)]
#[serde(deny_unknown_fields)]
pub(super) struct OutageEntry {
    kind: FailureKind,
    zone: Option<String>,
    /// By default the whole zone, or one member if no zone is given.
    peers: Option<Victims>,
}

/// The failed members of one run.
#[derive(Debug, Clone, Default)]
pub(super) struct Outage(BTreeMap<HostId, FailureKind>);

impl Outage {
    /// The scenario's outage, or a random one.
    ///
    /// # Errors
    /// An entry matches no member, so the check would pass without its failure.
    pub(super) fn plan(liveness: &Liveness, members: &Members, random: &mut Random) -> Result<Self> {
        if liveness.outage.is_empty() {
            return Ok(Self::draw(&liveness.kinds, members, random));
        }
        let mut outage = Self::default();
        for entry in &liveness.outage {
            let mut eligible = members.hosts_in(|zone| entry.zone.as_ref().is_none_or(|wanted| wanted == zone));
            eligible.retain(|host| !outage.0.contains_key(host));
            let default = if entry.zone.is_some() { Victims::ALL } else { Victims::Count(1) };
            let victims = entry.peers.as_ref().unwrap_or(&default);
            let hosts = victims.choose(&eligible, random);
            if hosts.len() < victims.count(eligible.len()).max(1) {
                let what =
                    format!("liveness: the outage '{}' does not find its peers among {members}", entry.kind.name());
                return Err(Error::invalid(what, "peers are numbered from 0, and zones are zone-0, zone-1, …"));
            }
            outage.0.extend(hosts.into_iter().map(|host| (host, entry.kind)));
        }
        Ok(outage)
    }

    /// Most outages are the largest that the mesh tolerates. One in eight has more members than that.
    fn draw(kinds: &[FailureKind], members: &Members, random: &mut Random) -> Self {
        let all = members.hosts_in(|_| true);
        let hosts = match random.below(8) {
            0 => {
                let count = members.tolerated_members() + 1 + random.below(all.len() as u64 / 4) as usize;
                random.sample(&all, count)
            }
            1 => random.sample(&all, 1),
            2..=6 if members.tolerated_zones() > 0 => {
                let zones: Vec<&str> = members.zone_sizes().into_keys().collect();
                let lost = random.sample(&zones, members.tolerated_zones());
                members.hosts_in(|zone| lost.contains(&zone))
            }
            _ => random.sample(&all, members.tolerated_members()),
        };
        let deaths: Vec<FailureKind> = kinds.iter().copied().filter(|kind| kind.is_death()).collect();
        let kinds = match random.below(3) {
            0 if !deaths.is_empty() => deaths,
            1 => kinds.to_vec(),
            _ => random.sample(kinds, 1),
        };
        Self(hosts.into_iter().filter_map(|host| Some((host, *random.pick(&kinds)?))).collect())
    }

    pub(super) fn strike(&self, world: &World) {
        for (&host, kind) in &self.0 {
            let disk = world.state().hosts[host.index()].disk.clone();
            match kind {
                FailureKind::Kill | FailureKind::Power => {
                    world.hold(host);
                    world.crash(host, if *kind == FailureKind::Kill { Death::Kill } else { Death::Power });
                }
                FailureKind::ClockAhead => world.set_clock(host, CLOCK_ERROR_MS, 0),
                FailureKind::ClockBehind => world.set_clock(host, -CLOCK_ERROR_MS, 0),
                FailureKind::DiskReadOnly => disk.set_read_only(true),
                FailureKind::ChunksReadOnly => disk.set_chunks_read_only(true),
                FailureKind::DiskFull => disk.set_free_bytes(Some(0)),
                FailureKind::DiskHangs => world.hang_disk(host),
            }
        }
    }

    /// The hosts whose failure a predicate accepts.
    pub(super) fn hosts(&self, accepts: impl Fn(FailureKind) -> bool) -> BTreeSet<HostId> {
        self.0.iter().filter(|(_, kind)| accepts(**kind)).map(|(host, _)| *host).collect()
    }

    /// One line for each kind of failure, such as `kill peer-1, peer-4`.
    pub(super) fn describe(&self) -> Vec<String> {
        let line = |kind: FailureKind| {
            let names: Vec<String> = self.hosts(|other| other == kind).into_iter().map(HostId::name).collect();
            (!names.is_empty()).then(|| format!("{} {}", kind.name(), names.join(", ")))
        };
        FailureKind::ALL.into_iter().filter_map(line).collect()
    }
}

impl FailureKind {
    pub(super) const ALL: [Self; 8] = [
        Self::Kill,
        Self::Power,
        Self::ClockAhead,
        Self::ClockBehind,
        Self::DiskReadOnly,
        Self::ChunksReadOnly,
        Self::DiskFull,
        Self::DiskHangs,
    ];

    pub(super) fn is_death(self) -> bool {
        matches!(self, Self::Kill | Self::Power)
    }

    pub(super) fn is_wrong_clock(self) -> bool {
        matches!(self, Self::ClockAhead | Self::ClockBehind)
    }

    pub(super) fn name(self) -> &'static str {
        match self {
            Self::Kill => "kill",
            Self::Power => "power",
            Self::ClockAhead => "clock-ahead",
            Self::ClockBehind => "clock-behind",
            Self::DiskReadOnly => "disk-read-only",
            Self::ChunksReadOnly => "chunks-read-only",
            Self::DiskFull => "disk-full",
            Self::DiskHangs => "disk-hangs",
        }
    }
}
