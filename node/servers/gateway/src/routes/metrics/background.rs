//! The metrics of a peer's background loops.

use shoal_messages::LoopReport;

use crate::exposition::Exposition;

pub(super) fn loops(out: &mut Exposition, statuses: &[LoopReport]) {
    let mut family = |name, kind, help, value: fn(&LoopReport) -> Option<u64>| {
        out.family(name, kind, help);
        for status in statuses {
            if let Some(value) = value(status) {
                out.series(name, &[("loop", status.name.as_str())], value);
            }
        }
    };
    let help = "When a round of a background loop last succeeded.";
    family("shoal_loop_last_success_timestamp_seconds", "gauge", help, |it| Some(it.last_success_ms? / 1_000));
    let help = "When a round of a background loop last failed or panicked.";
    family("shoal_loop_last_error_timestamp_seconds", "gauge", help, |it| Some(it.last_error_ms? / 1_000));
    let help = "Rounds of a background loop that have failed since its last success.";
    family("shoal_loop_consecutive_failures", "gauge", help, |it| Some(it.failures_in_a_row));
    let help = "Panics after which a background loop was restarted.";
    family("shoal_loop_panics_total", "counter", help, |it| Some(it.panics));
}
