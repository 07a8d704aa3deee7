//! Streams stay right while their keepers die.

use crate::{Scenario, Simulation};

#[test]
fn each_event_counts_once_and_every_view_catches_up() {
    let report = Simulation::new(Scenario::named("streams").unwrap(), 1).run().unwrap();
    assert_eq!(report.violations, [], "{}", report.to_table());
    for invariant in ["views-are-right", "streams-catch-up"] {
        assert!(report.checks.contains_key(invariant), "{invariant} was not judged: {:?}", report.checks);
    }
}
