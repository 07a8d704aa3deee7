//! What deaths, stragglers and other jobs cost a job, in virtual time.

use std::time::Duration;

use crate::{Report, Scenario, Simulation, seeds};

/// Runs a scenario in which every job must end right.
fn run(scenario: Scenario, seed: u64) -> Report {
    let report = Simulation::new(scenario, seed).run().unwrap();
    assert_eq!(report.violations, [], "{}", report.to_table());
    assert!(report.jobs.iter().all(|job| job.right == Some(true)), "{}", report.to_table());
    report
}

#[test]
fn writes_outlive_their_coordinator_and_a_death_every_ten_seconds() {
    for seed in seeds::sample(1..=4) {
        let report = run(Scenario::named("takeover").unwrap(), seed);
        for invariant in ["jobs-go-on", "work-is-kept", "writes-once", "failed-is-unmade", "no-orphans"] {
            assert!(report.checks.contains_key(invariant), "{invariant} was not judged: {:?}", report.checks);
        }
        let long = &report.jobs[0];
        assert!(long.makespan > Some(Duration::from_secs(15)), "it meets several deaths: {}", report.to_table());
    }
}

#[test]
fn a_peer_that_is_ten_times_slower_costs_a_job_a_fifth_at_most() {
    let slow = Scenario::named("straggler").unwrap();
    let even = Scenario { faults: Vec::new(), ..slow.clone() };
    let [even, slow] = [even, slow].map(|scenario| run(scenario, 1).jobs.remove(0));
    assert!(even.reruns < even.tasks / 10 && slow.reruns > 0, "{even:?} {slow:?}");
    assert!(slow.makespan.unwrap() <= even.makespan.unwrap().mul_f64(1.2), "{even:?} {slow:?}");
}

#[test]
fn small_queries_do_not_wait_for_the_tasks_of_a_large_job() {
    let scenario = r#"
        peers = 4
        duration = "12s"
        hosts = { slots = 2 }
        [workload]
        data = "128 MiB"
        object = "8 MiB"
        chunk = "4 MiB"
        chunk_real = "2 KiB"
        clients = 0
        [[workload.job]]
        title = "large"
        input = "data/"
        map = { seconds_per_gb = 1000.0 }
        [[workload.job]]
        title = "small"
        at = "2s"
        every = "700ms"
        input = "data/part-00003"
        groups = 4
        map = { seconds_per_gb = 1.0 }
        reduce = { tasks = 2 }
    "#;
    let report = run(Scenario::parse(scenario).unwrap(), 1);
    let (large, small) = report.jobs.split_first().unwrap();
    assert!(large.makespan > Some(Duration::from_secs(12)) && small.len() > 10, "{}", report.to_table());
    assert!(small.iter().all(|job| job.makespan < Some(Duration::from_millis(100))), "{}", report.to_table());
}

#[test]
#[ignore = "slow: a thousand jobs"]
fn a_thousand_jobs_at_once_wait_their_turn_and_all_end() {
    let scenario = r#"
        peers = 3
        duration = "100ms"
        [workload]
        data = "4 MiB"
        chunk = "4 MiB"
        chunk_real = "256 B"
        clients = 0
        [[workload.job]]
        every = "100us"
        input = "data/"
        groups = 2
        map = { seconds_per_gb = 2.0 }
        reduce = { tasks = 1 }
    "#;
    let report = run(Scenario::parse(scenario).unwrap(), 1);
    assert_eq!(report.jobs.len(), 1_000);
    assert!(report.jobs.iter().all(|job| job.tasks == 3), "no job ran twice");
}

/// The objects are inline, so the first stage's fragment is large enough to be relayed. The second stage shares its
/// pins, and gets new ones after each death.
#[test]
fn a_wide_job_is_right_although_peers_that_pass_its_plan_on_die() {
    let scenario = Scenario::parse(
        r#"
        title = "a wide job"
        peers = 12
        duration = "12s"
        heal = "1m"
        [hosts]
        slots = 2
        [workload]
        data = "140 kB"
        object = "2 kB"
        chunk = "4 KiB"
        chunk_real = "4 KiB"
        clients = 0
        [[workload.job]]
        at = "1s"
        input = "data/"
        groups = 200
        map = { seconds_per_gb = 400000.0 }
        reduce = { tasks = 30, seconds_per_gb = 400000.0 }
        [[fault]]
        kind = "crash"
        at = "1002ms"
        every = "3s"
        for = "2s"
        "#,
    )
    .unwrap();
    for seed in seeds::sample(1..3) {
        assert_eq!(run(scenario.clone(), seed).jobs.len(), 1);
    }
}

fn run_on_links_that_break(seeds: impl IntoIterator<Item = u64>) {
    let scenario = Scenario::parse(include_str!("../../planted/broken-answers.toml")).unwrap();
    for seed in seeds {
        let report = Simulation::new(scenario.clone(), seed).run().unwrap();
        assert_eq!(report.violations, [], "seed {seed}: {}", report.to_table());
    }
}

/// Two broken links were taken for two deaths, and their task for a killer.
#[test]
fn links_that_break_three_times_a_second_fail_no_job() {
    run_on_links_that_break([3, 7, 48, 64, 71]);
}

#[test]
#[ignore = "slow: 200 seeds"]
fn links_that_break_three_times_a_second_fail_no_job_at_any_seed() {
    run_on_links_that_break(1..=200);
}

#[test]
fn a_streamed_answer_is_whole_after_broken_links_and_deaths() {
    let scenario = r#"
        peers = 4
        duration = "12s"
        heal = "1m"
        hosts = { slots = 1 }
        network = { latency = "5ms" }
        [workload]
        clients = 0
        data = "64 MiB"
        chunk = "16 MiB"
        chunk_real = "8 KiB"
        [[workload.job]]
        every = "3s"
        input = "data/"
        groups = 2000
        parts = 24
        map = { seconds_per_gb = 1.0 }
        reduce = { tasks = 2, seconds_per_gb = 60.0 }
        [[fault]]
        kind = "cut"
        at = "1s"
        for = "50ms"
        every = "1700ms"
        [[fault]]
        kind = "crash-coordinator"
        at = "5s"
        for = "2s"
    "#;
    for seed in seeds::sample(1..=8) {
        let report = run(Scenario::parse(scenario).unwrap(), seed);
        assert!(report.jobs.iter().any(|job| job.reruns > 0), "{}", report.to_table());
    }
}
