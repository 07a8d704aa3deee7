//! Most guests go at once in the middle of a write, and every invariant holds.

use crate::{Scenario, Simulation};

/// Three members, and so many guests, of which nine in ten go `at` some time, as `fault` says.
fn check(guests: u32, fault: &str, at_ms: u64, seed: u64) {
    let text = format!(
        "peers = {}\nguests = {guests}\nduration = '20s'\nheal = '5m'\n\
         [hosts]\nslots = 1\n[timing]\ngrace = '10s'\n\
         [workload]\ndata = '{} MiB'\nobject = '16 MiB'\nchunk = '1 MiB'\nchunk_real = '1 KiB'\nclients = 2\n\
         [[workload.job]]\ninput = 'data/'\noutput = 'tables/written'\ngroups = 400\nparts = 8\n\
         map = {{ seconds_per_gb = 2000.0 }}\nreduce = {{ tasks = 8, seconds_per_gb = {} }}\n\
         [[fault]]\n{fault}\nzone = 'guests'\npeers = '90%'\nat = '{at_ms}ms'",
        guests + 3,
        guests.next_multiple_of(16),
        8_000 / guests,
    );
    let report = Simulation::new(Scenario::parse(&text).unwrap(), seed).run().unwrap();
    assert!(report.violations.is_empty(), "{fault}, seed {seed}\n{}", report.to_table());
    assert!(!report.jobs.is_empty() && report.jobs.iter().all(|job| job.right == Some(true)), "{:?}", report.jobs);
}

const WAYS_TO_GO: [&str; 3] = ["kind = 'crash'\nby = 'power'", "kind = 'crash'", "kind = 'pause'\nfor = '15s'"];

#[test]
fn nine_of_ten_guests_go_at_once_in_the_middle_of_a_write() {
    for (seed, fault) in (1..).zip(WAYS_TO_GO) {
        check(10, fault, 1_000 * seed, seed);
    }
}

/// A guest that had no link to the owners of a chunk yet used up all attempts of a task.
#[test]
fn guests_that_join_fail_no_short_job() {
    let text = "peers = 14\nguests = 8\nlatecomers = 8\nreplicas = 2\nduration = '9s'\n\
                [hosts]\nslots = 1\n[network]\nzone_latency = '5ms'\n\
                [workload]\ndata = '24 MiB'\nobject = '24 MiB'\nchunk = '1 MiB'\nchunk_real = '256 B'\nclients = 0\n\
                [[workload.job]]\nevery = '1s'\ninput = 'data/'\nmap = { seconds_per_gb = 150.0 }\nreduce = { tasks = 2 }\n\
                [[fault]]\nkind = 'join'\npeers = 1\nevery = '1s'\nwithin = '200ms'";
    let report = Simulation::new(Scenario::parse(text).unwrap(), 1).run().unwrap();
    assert!(report.violations.is_empty(), "{}", report.to_table());
    assert!(report.jobs.iter().all(|job| job.right == Some(true) && job.reruns < 3), "{}", report.to_table());
}

/// A seed takes about a minute, and several if the guests come back.
fn check_500(fault: &str, seeds: u64) {
    (1..=seeds).for_each(|seed| check(500, fault, 700 * seed, seed));
}

#[test]
#[ignore = "slow: 500 guests, and many seeds"]
fn of_500_guests_450_lose_power_in_the_middle_of_a_write() {
    check_500(WAYS_TO_GO[0], 8);
}

#[test]
#[ignore = "slow: 500 guests, and many seeds"]
fn of_500_guests_450_are_killed_in_the_middle_of_a_write() {
    check_500(WAYS_TO_GO[1], 8);
}

#[test]
#[ignore = "slow: 500 guests, and many seeds"]
fn of_500_guests_450_fall_asleep_in_the_middle_of_a_write() {
    check_500(WAYS_TO_GO[2], 2);
}

/// Every five seconds three of ten guests go, and a task takes half a minute. The member alone would need 70 seconds.
fn check_churn(fault: &str, seed: u64) {
    let text = format!(
        "peers = 11\nguests = 10\nreplicas = 1\nduration = '180s'\nheal = '5m'\n[hosts]\nslots = 1\n\
         [workload]\ndata = '12 MiB'\nobject = '12 MiB'\nchunk = '1 MiB'\nchunk_real = '256 B'\nclients = 0\n\
         [[workload.job]]\ninput = 'data/'\ngroups = 400\n\
         map = {{ seconds_per_gb = 500.0 }}\nreduce = {{ tasks = 2, seconds_per_gb = 800.0 }}\n\
         [[fault]]\n{fault}\nfor = '12s'\nzone = 'guests'\npeers = 3\nat = '3s'\nevery = '5s'"
    );
    let report = Simulation::new(Scenario::parse(&text).unwrap(), seed).run().unwrap();
    let job = &report.jobs[0];
    let ends_under_churn = job.makespan.is_some_and(|took| took.as_secs() < 180);
    let is_right = report.violations.is_empty() && job.right == Some(true);
    assert!(is_right && ends_under_churn, "{fault}, seed {seed}\n{}", report.to_table());
}

#[test]
fn a_job_ends_while_guests_go_faster_than_its_tasks_finish() {
    check_churn(WAYS_TO_GO[0], 3);
}

#[test]
#[ignore = "slow: many seeds"]
fn a_job_ends_under_each_kind_of_churn() {
    for fault in [WAYS_TO_GO[0], WAYS_TO_GO[1], "kind = 'pause'"] {
        (4..=6).for_each(|seed| check_churn(fault, seed));
    }
}
