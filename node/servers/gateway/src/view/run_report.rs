use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};
use shoal_types::{ProgramFailure, ProgramReport};

/// What the programs of a job reported besides their output; see [`ProgramReport`].
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
#[non_exhaustive]
pub struct RunReport {
    /// Sums by group, then by name.
    pub counters: BTreeMap<String, BTreeMap<String, i64>>,
    pub statuses: BTreeMap<String, u64>,
    pub failed: u64,
    pub failures: Vec<ProgramFailure>,
    pub retries: u64,
    pub skipped: u64,
    pub logs: u64,
    pub dropped: u64,
    pub dropped_files: Vec<String>,
    pub warnings: Vec<String>,
}

impl From<ProgramReport> for RunReport {
    fn from(report: ProgramReport) -> Self {
        let mut counters: BTreeMap<String, BTreeMap<String, i64>> = BTreeMap::new();
        for ((group, name), sum) in report.counters {
            counters.entry(group).or_default().insert(name, sum);
        }
        Self {
            counters,
            statuses: report.statuses,
            failed: report.failed,
            failures: report.failures,
            retries: report.retries,
            skipped: report.skipped,
            logs: report.logs,
            dropped: report.dropped,
            dropped_files: report.dropped_files.into_iter().collect(),
            warnings: report.warnings.into_iter().collect(),
        }
    }
}
