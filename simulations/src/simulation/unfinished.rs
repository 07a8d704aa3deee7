//! Jobs that ask for more than their scenario has machines and time for. That
//! is a finding about the scenario, and breaks no promise of the mesh.

use std::time::Duration;

use crate::ledger::{JobRecord, Work};
use crate::world::World;

/// What is not whole as long as a job is under way.
const WAITS_FOR_JOBS: [&str; 2] = ["jobs-end-right", "no-leaks"];

/// A job that has had more than so many times what it needs hangs.
const PATIENCE: f64 = 2.0;

/// Which jobs are not done, in words, if nothing else keeps the mesh from
/// being whole and each of them is at work that takes longer than there was time.
pub(super) fn only_that(world: &World, slots: u32, sick: &[&str]) -> Option<Vec<String>> {
    if sick.iter().any(|name| !WAITS_FOR_JOBS.contains(name)) {
        return None;
    }
    let state = world.state();
    let peers = state.hosts.iter().filter(|host| host.is_up()).count();
    let slots = u64::from(slots) * peers as u64;
    let jobs = &state.ledger.jobs.records;
    let is_at_work = |job: &JobRecord| {
        let running = state.hosts.iter().filter_map(|host| host.running.as_ref());
        job.awaited()
            .is_some_and(|id| running.flat_map(|peer| peer.compute.running()).any(|(output, _)| output.task.job == id))
    };
    let words = jobs.iter().filter(|job| job.end.is_none()).map(|job| {
        let had = state.heap.now().saturating_sub(job.submitted);
        // They share the slots.
        let beside = jobs.iter().filter(|other| other.end.as_ref().is_none_or(|(at, _)| *at > job.submitted));
        let all = beside.map(|other| other.work.slot_seconds).sum();
        let needed = needed(job.work, all, slots);
        (is_at_work(job) && is_too_long(needed, had)).then(|| {
            format!(
                "Job '{}' was not done when the time was over, {} s after it was asked for. It needs some {needed:.0} s \
                 on the {peers} peers that are there, which run {slots} tasks at once. Give it more time (--duration), \
                 more peers, or less to do.",
                job.title,
                had.as_secs(),
            )
        })
    });
    // None of them hangs, and there is one.
    words.collect::<Option<Vec<String>>>().filter(|words| !words.is_empty())
}

/// How long a job takes at most if nothing is lost, in seconds, while there is
/// so much work of `all` jobs. (Graham, *Bounds on Multiprocessing Timing
/// Anomalies*, 1969: all work by all slots, and the longest chain of tasks.)
fn needed(job: Work, all: f64, slots: u64) -> f64 {
    all / slots.max(1) as f64 + job.longest_seconds
}

fn is_too_long(needed: f64, had: Duration) -> bool {
    had.as_secs_f64() < PATIENCE * needed
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{Scenario, Simulation};

    #[test]
    fn what_a_job_needs_follows_from_its_work_and_its_longest_tasks() {
        let work = Work { slot_seconds: 1_000.0, longest_seconds: 30.0 };
        assert_eq!((needed(work, 1_000.0, 10), needed(work, 3_000.0, 10)), (130.0, 330.0));
        assert!(is_too_long(130.0, Duration::from_secs(200)) && !is_too_long(130.0, Duration::from_secs(300)));
    }

    /// It was told as a violation of the promise that jobs end.
    #[test]
    fn a_job_that_is_too_large_is_a_finding_and_no_violation() {
        let run = |seconds_per_gb: u32| {
            let text = format!(
                "title = 'large'\npeers = 3\nduration = '5s'\nheal = '20s'\n[workload]\ndata = '1 GB'\nclients = 0\n\
                 [[workload.job]]\ntitle = 'all of it'\ninput = 'data/'\nmap = {{ seconds_per_gb = {seconds_per_gb}.0 }}"
            );
            Simulation::new(Scenario::parse(&text).unwrap(), 1).run().unwrap()
        };
        let report = run(1_000);
        let table = report.to_table();
        assert!(report.holds() && report.jobs[0].makespan.is_none(), "{table}");
        assert!(table.starts_with("no violation, 1 job not done in time ("), "{table}");
        assert!(report.unfinished[0].contains("'all of it'") && report.unfinished[0].contains("12 tasks"), "{table}");
        let report = run(10);
        assert!(report.holds() && report.unfinished.is_empty() && report.jobs[0].right == Some(true));
    }
}
