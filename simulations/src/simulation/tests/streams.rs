//! Streams stay right while their keepers die.

use crate::{Scenario, Simulation, seeds};

#[test]
fn each_event_counts_once_every_view_catches_up_and_cleaning_changes_no_row() {
    // With three appenders there is a source with a primary key, which is cleaned.
    for appenders in seeds::sample([3, 2]) {
        let mut scenario = Scenario::named("streams").unwrap();
        scenario.workload.appenders = appenders;
        let report = Simulation::new(scenario, 1).run().unwrap();
        assert_eq!(report.violations, [], "{}", report.to_table());
        let cleaning = (appenders == 3).then_some("cleaning-keeps-rows");
        for invariant in ["views-are-right", "streams-catch-up"].into_iter().chain(cleaning) {
            assert!(report.checks.contains_key(invariant), "{invariant} was not judged: {:?}", report.checks);
        }
    }
}

/// Clocks jump further ahead than retention waits for a reader, and a peer stands still.
const CLOCKS_AHEAD: &str = r#"
peers = 4
duration = "12s"
heal = "60s"
[workload]
data = "0 B"
chunk = "256 KiB"
chunk_real = "1 KiB"
clients = 0
think = "2s"
appenders = 2
[[fault]]
kind = "clock"
at = "3s"
every = "2s"
for = "1s"
peers = 2
behind = "0s"
ahead = "2h"
[[fault]]
kind = "pause"
at = "4s"
for = "6s"
"#;

#[test]
fn a_clock_that_jumps_ahead_takes_no_rows_from_views_and_sinks() {
    for seed in seeds::sample(1..4) {
        let report = Simulation::new(Scenario::parse(CLOCKS_AHEAD).unwrap(), seed).run().unwrap();
        assert_eq!(report.violations, [], "{}", report.to_table());
    }
}
