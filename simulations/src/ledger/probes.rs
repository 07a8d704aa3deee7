//! What the liveness check adds to the report.

use std::collections::BTreeMap;
use std::time::Duration;

use shoal_types::Result;

use crate::report::{FaultMark, OperationStats};

#[derive(Default)]
pub(crate) struct Probes {
    pub(crate) outage: Vec<FaultMark>,
    /// How often each invariant was checked.
    pub(crate) checks: BTreeMap<&'static str, u64>,
    /// The counts of each kind of operation, and the latencies of those that succeeded.
    pub(crate) operations: BTreeMap<String, (OperationStats, Vec<Duration>)>,
}

impl Probes {
    pub(crate) fn count_check(&mut self, invariant: &'static str) {
        *self.checks.entry(invariant).or_default() += 1;
    }

    /// Counts an operation. It has no answer if its peer died or its time ran out.
    pub(crate) fn count_operation(&mut self, kind: String, answer: Option<&Result<()>>, latency: Duration) {
        let (stats, latencies) = self.operations.entry(kind).or_default();
        match answer {
            Some(Ok(())) => {
                stats.ok += 1;
                latencies.push(latency);
            }
            Some(Err(error)) if !error.is_in_doubt() && !error.is_unknown_outcome() => stats.failed += 1,
            Some(Err(_)) | None => stats.unknown += 1,
        }
    }
}
