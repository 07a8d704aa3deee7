use std::collections::{BTreeMap, BTreeSet};

use serde::{Deserialize, Serialize};

/// What programs report besides their output: of one process, one task or a whole job.
///
/// Totals are exact. Lists and texts are bounded, so that a report fits into one frame.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct ProgramReport {
    /// The sums of `reporter:counter:` lines, by group and name.
    pub counters: BTreeMap<(String, String), i64>,
    /// The last `reporter:status:` line of each process, with the number of processes that wrote it.
    pub statuses: BTreeMap<String, u64>,
    /// The processes that failed while the job went on.
    pub failed: u64,
    /// The first of those.
    pub failures: Vec<ProgramFailure>,
    /// The runs that repeated a failed one.
    pub retries: u64,
    /// The items that were skipped because they had their output.
    pub skipped: u64,
    /// The runs that wrote to their standard error.
    pub logs: u64,
    /// The files that processes left behind, and that were deleted.
    pub dropped: u64,
    /// The first of those.
    pub dropped_files: BTreeSet<String>,
    /// What may make the output differ from what the user expects.
    pub warnings: BTreeSet<String>,
}

/// A process that failed.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct ProgramFailure {
    /// What it was given: a line, an object or a partition.
    pub item: String,
    /// How it ended.
    pub reason: String,
}

impl ProgramReport {
    /// The group of counters that tell what was reused.
    pub const REUSED: &str = "reused";

    /// The group of counters that tell what was verified.
    pub const VERIFIED: &str = "verified";

    /// The group of a pipeline's counters.
    pub const PIPELINE: &str = "pipeline";

    /// The most counters with different names.
    pub const COUNTERS_MAX: usize = 256;

    /// The most failures that are listed.
    pub const FAILURES_MAX: usize = 1_000;

    /// The most statuses, dropped files and warnings that are listed, of each.
    const EXAMPLES_MAX: usize = 10;

    /// Longer names and messages are cut.
    const TEXT_BYTES_MAX: usize = 300;

    /// Adds to a counter. A new one beyond [`Self::COUNTERS_MAX`] gives a warning instead.
    pub fn count(&mut self, group: &str, name: &str, amount: i64) {
        let key = (shortened(group), shortened(name));
        if self.counters.len() >= Self::COUNTERS_MAX && !self.counters.contains_key(&key) {
            let most = Self::COUNTERS_MAX;
            return self.warn(&format!("there are more than {most} counters: some are missing, or too low"));
        }
        let sum = self.counters.entry(key).or_default();
        *sum = sum.saturating_add(amount);
    }

    /// Records that so many processes ended with this status.
    pub fn add_status(&mut self, status: &str, processes: u64) {
        let status = shortened(status);
        if self.statuses.len() < Self::EXAMPLES_MAX || self.statuses.contains_key(&status) {
            let sum = self.statuses.entry(status).or_default();
            *sum = sum.saturating_add(processes);
        }
    }

    /// Records a failed process.
    pub fn add_failure(&mut self, item: &str, reason: &str) {
        self.failed += 1;
        if self.failures.len() < Self::FAILURES_MAX {
            self.failures.push(ProgramFailure { item: shortened(item), reason: shortened(reason) });
        }
    }

    /// Records a file that was deleted with a working directory.
    pub fn add_dropped(&mut self, path: &str) {
        self.dropped += 1;
        add_example(&mut self.dropped_files, path);
    }

    /// Adds a warning, unless it is there.
    pub fn warn(&mut self, warning: &str) {
        add_example(&mut self.warnings, warning);
    }

    /// Adds another report to this one.
    pub fn merge(&mut self, other: &Self) {
        for ((group, name), amount) in &other.counters {
            self.count(group, name, *amount);
        }
        for (status, processes) in &other.statuses {
            self.add_status(status, *processes);
        }
        let room = Self::FAILURES_MAX.saturating_sub(self.failures.len());
        self.failures.extend(other.failures.iter().take(room).cloned());
        other.dropped_files.iter().for_each(|path| add_example(&mut self.dropped_files, path));
        other.warnings.iter().for_each(|warning| self.warn(warning));
        for (sum, more) in [
            (&mut self.failed, other.failed),
            (&mut self.retries, other.retries),
            (&mut self.skipped, other.skipped),
            (&mut self.logs, other.logs),
            (&mut self.dropped, other.dropped),
        ] {
            // Other peers send these numbers: an overflow is no reason to fail.
            *sum = sum.saturating_add(more);
        }
    }

    /// Whether there is nothing to report.
    pub fn is_empty(&self) -> bool {
        *self == Self::default()
    }
}

fn add_example(examples: &mut BTreeSet<String>, text: &str) {
    if examples.len() < ProgramReport::EXAMPLES_MAX {
        examples.insert(shortened(text));
    }
}

fn shortened(text: &str) -> String {
    let end = (0..=text.len().min(ProgramReport::TEXT_BYTES_MAX)).rfind(|end| text.is_char_boundary(*end));
    text[..end.unwrap_or(0)].to_owned()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::wire;

    #[test]
    fn merged_reports_have_the_sums() {
        let mut one = ProgramReport::default();
        one.count("g", "n", 2);
        one.add_status("done", 1);
        one.add_failure("7", "ended with exit code 1");
        let mut both = one.clone();
        both.merge(&one);
        assert_eq!(both.counters[&("g".to_owned(), "n".to_owned())], 4);
        assert_eq!((both.statuses["done"], both.failed, both.failures.len()), (2, 2, 2));
    }

    #[test]
    fn the_largest_report_fits_into_a_frame_and_keeps_its_totals() {
        let mut report = ProgramReport::default();
        for n in 0..5_000 {
            let text = format!("{n}{}", "é".repeat(500));
            report.count(&text, &text, 1);
            report.add_status(&text, 1);
            report.add_failure(&text, &text);
            report.add_dropped(&text);
        }
        report.merge(&report.clone());
        assert_eq!((report.failed, report.dropped, report.warnings.len()), (10_000, 10_000, 1));
        assert!(wire::encode(&report).unwrap().len() < wire::FRAME_BYTES_MAX);
    }
}
