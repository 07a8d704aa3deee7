use super::{Invariant, Moment, durable, short};
use crate::host::HostId;
use crate::ledger::{JobEnd, JobRecord};
use crate::world::{State, World};

/// Every job that clients asked for ends, once, with the rows that one peer
/// without faults would have given.
///
/// Wrong rows are found when the client has them; here it is that none fails
/// that could be answered, and that none is left when all is well: not even
/// one that its client has abandoned.
pub(crate) struct JobsEndRight;

impl Invariant for JobsEndRight {
    fn name(&self) -> &'static str {
        "jobs-end-right"
    }

    fn check(&mut self, world: &World, moment: Moment) -> bool {
        let (wrong, judged) = {
            let state = world.state();
            let wrong = |job: &JobRecord| match &job.end {
                Some((_, JobEnd::Failed(why))) => Some(format!("job '{}' failed: {why}", job.title)),
                None if moment == Moment::End => Some(format!("job '{}' has not ended", job.title)),
                Some((_, JobEnd::Right | JobEnd::Wrong(_))) | None => None,
            };
            let records = &state.ledger.jobs.records;
            let wrong: Vec<String> = match has_lost_data(world, &state) {
                true => Vec::new(),
                false => records.iter().filter_map(wrong).collect(),
            };
            (wrong, records.iter().any(|job| job.end.is_some()))
        };
        for what in wrong {
            world.violate(self.name(), &[], what);
        }
        judged
    }

    fn is_whole(&mut self, world: &World) -> bool {
        let is_idle = world.coordinators().is_empty();
        let state = world.state();
        has_lost_data(world, &state) || is_idle && state.ledger.jobs.records.iter().all(|job| job.end.is_some())
    }

    fn symptom(&mut self, world: &World) -> Option<String> {
        let coordinators = world.coordinators();
        let state = world.state();
        let Some(job) = state.ledger.jobs.records.iter().find(|job| job.end.is_none()) else {
            let (id, host) = coordinators.first_key_value()?;
            return Some(format!("{host} still coordinates {id}, for which no client waits"));
        };
        let since = job.submitted.as_secs_f64();
        let Some((id, coordinator)) = job.awaited().and_then(|id| Some((id, coordinators.get(&id)?))) else {
            return Some(format!("job '{}', asked for at {since:.3} s, is taken by nobody", job.title));
        };
        let (mut running, mut keeping) = (Vec::new(), Vec::new());
        for (n, host) in (0..).zip(&state.hosts) {
            let Some(peer) = &host.running else {
                continue;
            };
            let tasks = peer.compute.running();
            let tasks = tasks.iter().filter(|(output, _)| output.task.job == id);
            running.extend(
                tasks.map(|(output, since)| format!("{output} on {} (since {} s of it)", HostId(n), since.as_secs())),
            );
            if peer.compute.kept().iter().any(|(job, _)| *job == id) {
                keeping.push(HostId(n));
            }
        }
        let running = if running.is_empty() {
            "no task of it runs".into()
        } else {
            format!("it runs {}", short(&running, String::clone))
        };
        Some(format!(
            "job '{}', asked for at {since:.3} s, is still under way at {} as {} after {} tasks: {running}, outputs are on {}",
            job.title,
            coordinator,
            id,
            state.ledger.jobs.progress.get(&id).map_or(0, |progress| progress.attempts),
            if keeping.is_empty() { "no peer".into() } else { short(&keeping, |host| host.name()) },
        ))
    }
}

/// Whether data is gone for good, with an excuse: then a job need not end.
fn has_lost_data(world: &World, state: &State) -> bool {
    state.ledger.copies.lost().any(|chunk| durable::is_excused(world, state, chunk))
}
