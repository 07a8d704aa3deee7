//! What a death may cost a job. It is judged in runs where peers die one at a time and nothing else goes wrong.

use std::collections::BTreeMap;
use std::time::Duration;

use shoal_types::{JobId, PeerId};

use super::{Invariant, Moment};
use crate::faults::{FaultKind, Strike};
use crate::scenario::Scenario;
use crate::world::World;

/// How long a job may stand still once all peers know of a death.
const TAKEOVER: Duration = Duration::from_secs(5);

/// Between two deaths that count as lone: the first is known, and its jobs have gone on.
const APART: Duration = Duration::from_secs(10);

/// A peer is back for so long before the next one dies.
const BACK: Duration = Duration::from_secs(2);

/// Whether nothing goes wrong in a run but deaths, each of which the mesh can bear and gets over before the next.
pub(crate) fn are_deaths_lone(scenario: &Scenario, strikes: &[Strike]) -> bool {
    let latest = |strike: &Strike| match &strike.kind {
        FaultKind::Crash(crash) if strike.victims.len() == 1 && crash.within_changes == 0 => Some(strike.at),
        FaultKind::CrashCoordinator(crash) => Some(strike.at + crash.within.0),
        _ => None,
    };
    let are_apart = |pair: &[Strike]| {
        latest(&pair[0]).is_some_and(|died| died + APART <= pair[1].at)
            && pair[0].until().is_some_and(|back| back + BACK <= pair[1].at)
    };
    let can_bear = strikes.is_empty() || scenario.members() >= 3 && scenario.replicas >= 2;
    can_bear
        && scenario.network.loss.0 == 0.0
        && strikes.iter().all(|strike| latest(strike).is_some())
        && strikes.windows(2).all(are_apart)
}

/// No death fails a job, and each job goes on within five seconds of the death being known.
///
/// A job goes on while a peer coordinates it and tasks run. Those may be another job's, which has the slots.
#[derive(Default)]
pub(crate) struct JobsGoOn {
    /// When each awaited job went on last, or had an excuse.
    went_on: BTreeMap<JobId, Duration>,
}

impl Invariant for JobsGoOn {
    fn name(&self) -> &'static str {
        "jobs-go-on"
    }

    fn check(&mut self, world: &World, _: Moment) -> bool {
        let has_jobs = {
            let jobs = &world.state().ledger.jobs;
            jobs.are_deaths_lone && !jobs.records.is_empty()
        };
        if has_jobs && let Some(what) = self.wrong(world) {
            world.violate(self.name(), &[], what);
        }
        has_jobs
    }
}

impl JobsGoOn {
    fn wrong(&mut self, world: &World) -> Option<String> {
        let (coordinators, is_excused) = (world.coordinators(), is_a_death_unknown(world));
        let state = world.state();
        let (now, jobs) = (state.heap.now(), &state.ledger.jobs);
        let mut peers = state.hosts.iter().filter_map(|host| host.running.as_ref());
        let tasks_run = peers.any(|peer| !peer.compute.running().is_empty());
        let before = std::mem::take(&mut self.went_on);
        for job in &jobs.records {
            if let Some(failure) = &job.failure {
                return Some(format!("job '{}' failed, though peers died one at a time: {failure}", job.title));
            }
            let is_under_way = |id: &JobId| jobs.progress.get(id).is_some_and(|progress| progress.ended.is_none());
            let Some(id) = job.awaited().filter(is_under_way) else { continue };
            let mut went_on = before.get(&id).copied().filter(|_| !is_excused).unwrap_or(now);
            let coordinator = coordinators.get(&id);
            if coordinator.is_some() {
                went_on = went_on.max(if tasks_run { now } else { jobs.last_task });
            }
            // Looks are a second apart, so the death may have been known for less than it seems.
            if now > went_on + TAKEOVER + Duration::from_secs(1) {
                let why = coordinator.map_or("no peer coordinates it".into(), |host| format!("{host} runs no task"));
                let seconds = (now - went_on).as_secs();
                return Some(format!("job '{}' ({id}) has stood still for {seconds} s: {why}", job.title));
            }
            self.went_on.insert(id, went_on);
        }
        None
    }
}

/// Whether some peer holds one for alive that is down.
fn is_a_death_unknown(world: &World) -> bool {
    let down: Vec<PeerId> = world.state().hosts.iter().filter(|host| !host.is_up()).map(|host| host.id).collect();
    !down.is_empty() && world.peers().iter().any(|(_, peer)| peer.live().iter().any(|live| down.contains(live)))
}

/// A task that a living peer has finished is not run again, whoever coordinates its job.
pub(crate) struct WorkIsKept;

impl Invariant for WorkIsKept {
    fn name(&self) -> &'static str {
        "work-is-kept"
    }

    fn check(&mut self, world: &World, _: Moment) -> bool {
        let (repeated, judged) = {
            let jobs = &world.state().ledger.jobs;
            (jobs.repeated, jobs.are_deaths_lone && !jobs.progress.is_empty())
        };
        if let Some((first, again)) = repeated.filter(|_| judged) {
            let what = format!(
                "{} of job {} began on {} at {:.3} s, though {} has finished {} at {:.3} s and lives",
                again.output,
                again.output.task.job,
                again.host,
                again.at.as_secs_f64(),
                first.host,
                first.output,
                first.at.as_secs_f64(),
            );
            world.violate(self.name(), &[first.host, again.host], what);
        }
        judged
    }
}
