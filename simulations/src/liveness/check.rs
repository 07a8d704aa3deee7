//! The steps of the liveness check, and its verdicts.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use shoal_types::{Layout, RegisterKey, Result};

use super::outage::{FailureKind, Outage};
use super::tolerance::Members;
use super::{Liveness, REPLICAS};
use crate::host::HostId;
use crate::report::FaultMark;
use crate::workload::{Probe, ProbeOutcome, Prober};
use crate::world::World;

/// The outage strikes within this time after a round has begun, so that operations are in flight.
const STRIKE_WITHIN: Duration = Duration::from_millis(30);

/// The time for the slowest acceptors to store what a majority has already acknowledged.
const SETTLING: Duration = Duration::from_millis(500);

/// The time between two looks at the progress of repair.
const POLL: Duration = Duration::from_millis(50);

struct Check {
    world: World,
    prober: Prober,
    members: Members,
    outage: Outage,
    failed: BTreeSet<HostId>,
    /// The peers that have not failed, including guests.
    healthy: Vec<HostId>,
}

/// Runs the check on a mesh that has healed. Repair has the time `heal` beyond its delay and its interval.
///
/// # Errors
/// The scenario's outage does not fit the mesh. Broken promises are violations of the world instead.
pub(crate) async fn run(world: World, liveness: Liveness, heal: Duration) -> Result<()> {
    let mut random = world.random(&[802]);
    let members = Members::of(&world);
    let outage = Outage::plan(&liveness, &members, &mut random)?;
    let failed = outage.hosts(|_| true);
    let everyone: Vec<HostId> = world.peers().into_iter().map(|(host, _)| host).collect();
    let healthy = everyone.iter().copied().filter(|host| !failed.contains(host)).collect();
    let wrong_clocks = outage.hosts(FailureKind::is_wrong_clock).len();
    let running = members.0.len() - outage.hosts(FailureKind::is_death).len();
    let prober = Prober::new(world.clone(), liveness.timeout.0, 2 * wrong_clocks < running);
    let check = Check { world: world.clone(), prober, members, outage, failed, healthy };

    let is_tolerated = check.members.tolerate(&check.failed);
    let mut setup = Probe::setup();
    if !is_tolerated {
        // This write shows which members keep the bucket's settings.
        setup.push(Probe::ConfigureBucket);
    }
    check.judge("before the outage", check.prober.run(setup, &everyone).await, |_| true);
    world.sleep(SETTLING).await;
    let with_quorum = check.probes_with_quorum();
    let version = check.layout().map(|layout| layout.version);

    // These operations may fail. They also go to sick peers, and let the mesh notice its sick disks.
    check.prober.run_in_background(Probe::writes());
    world.sleep(random.time_below(STRIKE_WITHIN)).await;
    check.strike(is_tolerated);
    check.prober.run_in_background(Probe::writes());
    world.sleep(liveness.detection.0).await;

    if !is_tolerated {
        let outcomes = check.prober.run(Probe::of_stored_objects(), &check.healthy).await;
        // Another layout has other acceptors than those that were observed.
        let are_acceptors_known = check.layout().map(|layout| layout.version) == version;
        check.judge("for names with a quorum", outcomes, |probe| are_acceptors_known && with_quorum.contains(&probe));
        return Ok(());
    }
    check.require_all("after the outage was detected").await;
    if check.members.can_change(&check.failed) {
        let timing = &world.config().timing;
        check.require_repair(timing.repair_delay + timing.repair_interval + heal).await;
    }
    Ok(())
}

impl Check {
    fn strike(&self, is_tolerated: bool) {
        let at = self.world.now();
        let verdict = if is_tolerated { "tolerated" } else { "not tolerated" };
        for line in self.outage.describe() {
            let what = format!("{line} (of {}: {verdict})", self.members);
            self.world.tell(None, format!("outage: {what}"));
            self.world.state().ledger.probes.outage.push(FaultMark { at, until: None, what });
        }
        self.outage.strike(&self.world);
    }

    /// The operations on stored objects whose data is on enough healthy members, as their disks have shown.
    fn probes_with_quorum(&self) -> Vec<Probe> {
        let state = self.world.state();
        let ledger = &state.ledger;
        let is_healthy = |host: &HostId| !self.failed.contains(host);
        let has_majority =
            |key: RegisterKey| 2 * ledger.registers.holders(key).filter(is_healthy).count() > self.members.acceptors();
        let has_quorum = |probe: &Probe| {
            let Some(name) = probe.stored_name() else { return false };
            let mut chunks = ledger.registers.chunks(&name);
            has_majority(RegisterKey::Object(name.clone()))
                && (matches!(probe, Probe::Get(_)) || has_majority(RegisterKey::Bucket(name.bucket_name())))
                && chunks.all(|chunk| ledger.copies.holders(chunk).any(|host| is_healthy(&host)))
        };
        Probe::of_stored_objects().into_iter().filter(has_quorum).collect()
    }

    async fn require_all(&self, when: &str) {
        self.judge(when, self.prober.run(Probe::all(self.healthy.len()), &self.healthy).await, |_| true);
    }

    /// Waits for repair. The mesh must also be available while its layout changes, and afterwards.
    async fn require_repair(&self, within: Duration) {
        let deadline = self.world.now() + within;
        let mut has_probed_joint = false;
        while let Some(missing) = self.missing_repair() {
            if self.world.now() > deadline {
                return self.violate("repairs", &[], &format!("after {} s, {missing}", within.as_secs()));
            }
            if !has_probed_joint && self.layout().is_some_and(|layout| layout.is_joint()) {
                has_probed_joint = true;
                self.require_all("while the members changed").await;
            }
            self.world.sleep(POLL).await;
        }
        self.world.state().ledger.probes.count_check("repairs");
        if has_probed_joint {
            self.require_all("after the members changed").await;
        }
    }

    /// Describes what repair has yet to do.
    fn missing_repair(&self) -> Option<String> {
        let layout = self.layout()?;
        if layout.is_joint() {
            return Some(format!("layout {} is still joint", layout.version));
        }
        let state = self.world.state();
        let holders = self.members.with_weight().filter(|member| !self.failed.contains(&member.host)).count();
        let dead = self.outage.hosts(FailureKind::is_death);
        // A smaller mesh keeps its dead members, so as not to tolerate fewer failures.
        if holders >= 5
            && let Some(host) = dead.iter().find(|host| layout.involves(state.hosts[host.index()].id))
        {
            return Some(format!("{host} is still a member"));
        }
        let wanted = holders.min(REPLICAS);
        self.prober.objects().iter().find_map(|name| {
            let replicas = |chunk| state.ledger.copies.holders(chunk).filter(|host| !dead.contains(host)).count();
            let fewest = state.ledger.registers.chunks(name).map(replicas).min()?;
            (fewest < wanted).then(|| format!("a chunk of '{name}' has {fewest} of {wanted} replicas"))
        })
    }

    /// The newest layout of any healthy peer.
    fn layout(&self) -> Option<Arc<Layout>> {
        let peers = self.world.peers().into_iter().filter(|(host, _)| !self.failed.contains(host));
        peers.filter_map(|(_, peer)| peer.layout()).max_by_key(|layout| layout.version)
    }

    /// Reports the promised operations that have failed, with the first error of each kind.
    fn judge(&self, when: &str, outcomes: Vec<ProbeOutcome>, is_promised: impl Fn(Probe) -> bool) {
        let mut failures = BTreeMap::new();
        for ProbeOutcome { probe, host, result } in outcomes.into_iter().filter(|outcome| is_promised(outcome.probe)) {
            self.world.state().ledger.probes.count_check("available");
            if let Err(error) = result {
                failures.entry(probe.kind()).or_insert((0, host, error)).0 += 1;
            }
        }
        for (kind, (count, host, error)) in failures {
            self.violate("available", &[host], &format!("{count} × {kind} failed {when}, at {host} with: {error}"));
        }
    }

    fn violate(&self, invariant: &'static str, hosts: &[HostId], what: &str) {
        let outage = self.outage.describe().join("; ");
        self.world.violate(invariant, hosts, format!("{what} (mesh: {}; outage: {outage})", self.members));
    }
}
