use std::collections::BTreeMap;
use std::time::Duration;

use shoal_types::JobId;

use super::calm::{Calm, Turns};
use super::{Invariant, Moment};
use crate::host::HostId;
use crate::world::World;

/// After a coordinator has ended its job, while nothing goes wrong.
const TOLD: Duration = Duration::from_secs(5);

/// After the death of a coordinator that has no successor: until the others know
/// of it, by a link that says nothing (20 s) or by the failure detector.
const BEREFT: Duration = Duration::from_secs(40);

/// Peers that are looked at per tick.
const LOOKED_AT: usize = 64;

/// Nothing runs for a job that no peer coordinates. What it leaves behind is kept
/// no longer than it takes to say so, where there is somebody to say so.
#[derive(Default)]
pub(crate) struct NoOrphans {
    calm: Calm,
    turns: Turns,
    /// Since when jobs have had no coordinator, of which something is left.
    orphaned: BTreeMap<JobId, Duration>,
    /// The first coordinator that each job was seen with, and when.
    first_seen: BTreeMap<JobId, (Duration, HostId)>,
}

impl Invariant for NoOrphans {
    fn name(&self) -> &'static str {
        "no-orphans"
    }

    fn check(&mut self, world: &World, moment: Moment) -> bool {
        self.calm.look(world);
        if world.state().ledger.jobs.progress.is_empty() {
            return false;
        }
        let (coordinators, now) = (world.coordinators(), world.now());
        self.orphaned.retain(|job, _| !coordinators.contains_key(job));
        for (job, coordinator) in &coordinators {
            self.first_seen.entry(*job).or_insert((now, *coordinator));
        }
        let most = if moment == Moment::Tick { LOOKED_AT } else { usize::MAX };
        for host in self.turns.next(&world.hosts(), most) {
            for (job, what) in remains(world, host).into_iter().filter(|(job, _)| !coordinators.contains_key(job)) {
                let since = *self.orphaned.entry(job).or_insert(now);
                let end = world.state().ledger.jobs.end_of(job);
                if self.is_late(host, job, since, end, now) {
                    let what = format!("{what} on {host} for {job}, which was over {} s ago", (now - since).as_secs());
                    let hosts: Vec<HostId> = [host].into_iter().chain(end.map(|(_, at)| at)).collect();
                    world.violate(self.name(), &hosts, what);
                }
            }
        }
        true
    }

    fn is_whole(&mut self, world: &World) -> bool {
        self.symptom(world).is_none()
    }

    fn symptom(&mut self, world: &World) -> Option<String> {
        let coordinators = world.coordinators();
        world.hosts().into_iter().find_map(|host| {
            let (job, what) = remains(world, host).into_iter().find(|(job, _)| !coordinators.contains_key(job))?;
            Some(format!("{what} on {host} for {job}, which no peer coordinates"))
        })
    }
}

impl NoOrphans {
    /// Whether a host has had time enough, counted from when word could get through.
    fn is_late(
        &self,
        host: HostId,
        job: JobId,
        since: Duration,
        end: Option<(Duration, HostId)>,
        now: Duration,
    ) -> bool {
        let is_calm_since = |host, at| self.calm.host_since(host).is_some_and(|calm| calm <= at);
        let is_told = end.is_some_and(|(at, coordinator)| {
            // A host that was away may have missed a takeover, and then asks the former coordinator in vain.
            let knows_coordinator = self
                .first_seen
                .get(&job)
                .is_none_or(|(seen, first)| *first == coordinator || is_calm_since(host, *seen));
            // If the end was announced and not recorded, a successor may have gone on since.
            since <= at + TOLD && is_calm_since(coordinator, at) && knows_coordinator
        });
        let patience = if is_told { TOLD } else { BEREFT };
        self.calm.host_since(host).is_some_and(|calm| now > since.max(calm) + patience)
    }
}

/// The tasks and outputs on a host, in words.
fn remains(world: &World, host: HostId) -> Vec<(JobId, String)> {
    let compute = world.state().hosts[host.index()].running.as_ref().map(|running| running.compute.clone());
    let Some(compute) = compute else {
        return Vec::new();
    };
    let running = compute.running().into_iter().map(|(output, _)| (output.task.job, format!("task {output} runs")));
    let kept = compute.kept().into_iter().map(|(job, bytes)| (job, format!("{bytes} bytes of outputs are kept")));
    running.chain(kept).collect()
}
