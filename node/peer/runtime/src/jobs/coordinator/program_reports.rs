//! Collects what the programs of a job report, at its coordinator.
//!
//! A task's report travels with its result. So a task that runs again counts once, and a peer
//! that dies afterwards takes nothing with it.

use std::collections::BTreeMap;

use shoal_types::{OutputId, ProgramReport, StageId};

use super::CoordinatorState;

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

    /// The sum over the tasks that `counts` accepts, with failures in the order of the input.
    fn total(&self, counts: impl Fn(StageId, u32) -> bool) -> ProgramReport {
        let mut total = ProgramReport::default();
        self.0.iter().filter(|(task, _)| counts(task.0, task.1)).for_each(|(_, report)| total.merge(report));
        total
    }
}

impl CoordinatorState {
    /// What the job's tasks have reported, without those that an early stop has dropped.
    pub(super) fn task_reports(&self) -> ProgramReport {
        self.program_reports
            .total(|stage, partition| self.job.as_ref().is_none_or(|job| job.has_task(stage, partition)))
    }

    pub(super) fn counters(&self) -> BTreeMap<String, u64> {
        let report = if self.is_rust() { self.task_reports() } else { ProgramReport::default() };
        let own = report.counters.into_iter().filter(|((group, _), _)| group == ProgramReport::PIPELINE);
        own.map(|((_, name), sum)| (name, sum.cast_unsigned())).collect()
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
        assert_eq!(reports.total(|_, _| true).failed, 2);
        reports.record(OutputId { task: task(1), attempt: 1 }, ProgramReport::default());
        assert_eq!(reports.total(|_, _| true).failed, 1);
    }
}
