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

#[test]
#[ignore = "slow: 500 guests, and many seeds"]
fn of_500_guests_450_go_at_once_in_the_middle_of_a_write() {
    for (seed, fault) in (1..=12).zip(WAYS_TO_GO.into_iter().cycle()) {
        check(500, fault, 350 * seed, seed);
    }
}
