//! What a run says while it goes on.

use std::time::Duration;

use shoal_sim::Watch;
use shoal_sim_cli::internals::describe_progress;

#[test]
fn a_run_that_has_just_begun_says_what_it_does() {
    let minute = Duration::from_secs(60);
    let said = describe_progress(&Watch::default(), minute, minute, minute);
    assert_eq!(said, "0 ms simulated: the mesh forms and takes its data in; 0 events, 0 a second");
}
