//! Collects what the programs of a job report, at its coordinator.
//!
//! A task's report travels with its result. So a task that runs again counts once, and a peer
//! that dies afterwards takes nothing with it.

use std::collections::BTreeMap;

use shoal_types::{OutputId, ProgramReport, StageId};

/// The report of the latest finished attempt of each task, unless it is empty.
#[derive(Debug, Default)]
pub(crate) struct TaskReports(BTreeMap<(StageId, u32), ProgramReport>);

impl TaskReports {
    /// Replaces what earlier attempts of the task have reported.
    pub(crate) fn record(&mut self, output: OutputId, report: ProgramReport) {
        let task = (output.task.stage, output.task.partition);
        if report.is_empty() {
            self.0.remove(&task);
        } else {
            self.0.insert(task, report);
        }
    }

    /// The sum over all tasks, with failures in the order of the input.
    pub(crate) fn total(&self) -> ProgramReport {
        let mut total = ProgramReport::default();
        self.0.values().for_each(|report| total.merge(report));
        total
    }
}

#[cfg(test)]
mod tests {
    use shoal_types::{JobId, TaskId};

    use super::*;

    #[test]
    fn a_task_that_runs_again_counts_once() {
        let task = |partition| TaskId { job: JobId::from_bytes([1; 10]), stage: StageId(0), partition };
        let mut failed = ProgramReport::default();
        failed.add_failure("7", "ended with exit code 1");
        let mut reports = TaskReports::default();
        for (partition, attempt) in [(0, 0), (0, 1), (1, 0)] {
            reports.record(OutputId { task: task(partition), attempt }, failed.clone());
        }
        assert_eq!(reports.total().failed, 2);
        reports.record(OutputId { task: task(1), attempt: 1 }, ProgramReport::default());
        assert_eq!(reports.total().failed, 1);
    }
}
