//! The liveness check: while an outage stays in place, every operation that the manual promises must succeed.
//!
//! It is the last phase of a run whose scenario has a `[liveness]` table. `docs/design/simulator.md` has its steps.

mod check;
mod outage;
#[cfg(test)]
mod tests;
mod tolerance;
mod topology;

use std::time::Duration;

use serde::Deserialize;
use shoal_types::{Error, Result};

use crate::faults::FaultKind;
use crate::scenario::{Scenario, Span};
pub(crate) use check::run as run_check;
use outage::{FailureKind, OutageEntry};

/// The number of replicas for which the manual states the fault tolerance.
const REPLICAS: usize = 3;

/// The `[liveness]` table of a scenario.
#[derive(Debug, Clone, PartialEq, Deserialize)]
#[serde(deny_unknown_fields, default)]
pub(crate) struct Liveness {
    /// The time that the mesh has to detect the outage.
    detection: Span,
    /// The time that one operation may take.
    timeout: Span,
    /// Each seed draws the number of peers, up to this.
    peers_max: Option<u32>,
    /// Each seed draws the sizes of the zones and the weights.
    uneven: bool,
    /// The number of members in each zone.
    zone_sizes: Vec<u32>,
    /// The failures that a random outage may have.
    kinds: Vec<FailureKind>,
    /// The outage. Each seed draws one if this is empty.
    outage: Vec<OutageEntry>,
}

impl Default for Liveness {
    fn default() -> Self {
        Self {
            detection: Span(Duration::from_secs(30)),
            timeout: Span(Duration::from_secs(60)),
            peers_max: None,
            uneven: false,
            zone_sizes: Vec::new(),
            kinds: FailureKind::ALL.to_vec(),
            outage: Vec::new(),
        }
    }
}

impl Liveness {
    /// Refuses a scenario that the check cannot judge.
    pub(crate) fn validate(&self, scenario: &Scenario) -> Result<()> {
        let refuse = |what: &str, hint: &str| Err(Error::invalid(format!("liveness: {what}"), hint));
        if scenario.replicas as usize != REPLICAS || scenario.vary.replicas.is_some() {
            return refuse("the check is defined for three replicas", "remove replicas and vary.replicas");
        }
        if self.timeout.0.is_zero() || self.timeout.0.max(self.detection.0) > Duration::from_secs(3_600) {
            return refuse("timeout is 0s, or timeout or detection exceeds an hour", "remove them for the defaults");
        }
        if self.kinds.is_empty() {
            return refuse("kinds is empty", "remove it to allow every kind");
        }
        if self.peers_max.is_some_and(|most| !(3..=Scenario::PEERS_MAX).contains(&most)) {
            return refuse(&format!("peers_max has to be 3 to {}", Scenario::PEERS_MAX), "30 is usual");
        }
        if !self.zone_sizes.is_empty() {
            if self.uneven || self.peers_max.is_some() || scenario.vary.peers.is_some() {
                return refuse("zone_sizes cannot describe a random mesh", "remove uneven, peers_max and vary.peers");
            }
            let sum: u64 = self.zone_sizes.iter().copied().map(u64::from).sum();
            if sum != u64::from(scenario.members()) {
                let what = format!("zone_sizes add up to {sum}, but there are {} members", scenario.members());
                return refuse(&what, &format!("set peers = {}", sum + u64::from(scenario.guests)));
            }
        }
        let uses_zones = scenario.zones > 1
            || scenario.vary.zones.is_some()
            || !scenario.sites.is_empty()
            || scenario.faults.iter().any(|fault| fault.zone.is_some());
        if uses_zones && (self.uneven || !self.zone_sizes.is_empty()) {
            let hint = "remove zones, vary.zones, [[site]] and the zone of each [[fault]]";
            return refuse("uneven and zone_sizes replace the scenario's zones", hint);
        }
        if let Some(fault) = scenario.faults.iter().find(|fault| fault.lasts.is_none() && persists(&fault.kind)) {
            let what =
                format!("the fault '{}' never ends, but the check starts from a healthy mesh", fault.kind.name());
            return refuse(&what, "give it a length with `for`; lasting failures go into [[liveness.outage]]");
        }
        Ok(())
    }
}

/// Whether a fault without a length still impairs a mesh that has healed.
fn persists(fault: &FaultKind) -> bool {
    use FaultKind::*;
    match fault {
        Latency(_) | Loss(_) | Bandwidth(_) | Partition(_) | SlowPeer(_) | Clock(_) | Nat(_) => true,
        DiskFull(_) | DiskSlow(_) | SyncFails(_) | SyncLies(_) => true,
        Cut(cut) => !cut.again.0.is_zero(),
        Crash(_) | CrashCoordinator(_) | Pause(_) | Reclaim(_) | Role(_) | Leave(_) | Join(_) => false,
        Duplicate(_) | Reorder(_) | Rot(_) | DiskLost(_) => false,
    }
}
