//! What a worker keeps for the next coordinator of a job: finished tasks, and tasks that nobody waits for.

use shoal_types::{Error, JobId, OutputId, PeerId, Result, Salvage};

use super::{ResultSender, TaskResult, WorkerState};
use crate::jobs::record::epoch::superseded;

/// What a worker knows of a job beyond its unfinished tasks.
#[derive(Default)]
pub(super) struct JobHistory {
    /// The latest coordinator's. Lower ones are refused.
    pub(super) epoch: u32,
    /// Each with the number of its plan.
    finished: Vec<(u32, OutputId, TaskResult)>,
}

impl JobHistory {
    pub(super) fn add(&mut self, plan: u32, output: OutputId, result: &TaskResult) {
        self.finished.push((plan, output, result.clone()));
    }
}

impl WorkerState {
    /// A new coordinator has announced itself. Returns what is here of its plan.
    pub(super) fn adopt(&mut self, job: JobId, coordinator: PeerId, epoch: u32, plan: u32) -> Result<Vec<Salvage>> {
        if self.released.contains(&job) {
            return Ok(Vec::new());
        }
        self.raise_epoch(job, epoch)?;
        self.kept.adopted(job, coordinator, self.jobs.ports.clock.now());
        let mut salvage = Vec::new();
        for (output, task) in self.running.iter_mut().filter(|(output, _)| output.task.job == job) {
            task.cancel.take_if(|_| task.terms.plan != plan);
            salvage.extend(task.cancel.is_some().then_some(Salvage::Running(*output)));
        }
        let finished = self.histories.get(&job).into_iter().flat_map(|history| &history.finished);
        salvage.extend(finished.filter(|(of, ..)| *of == plan).map(|(_, output, result)| Salvage::Finished {
            output: *output,
            report: result.report.clone(),
            programs: result.programs.clone(),
        }));
        Ok(salvage)
    }

    /// Frees outputs, and offers them to no later coordinator.
    pub(super) fn drop_outputs(&mut self, outputs: &[OutputId]) {
        for output in outputs {
            self.jobs.ports.compute.drop_output(*output);
            self.jobs.ports.rust.iter().for_each(|rust| rust.drop_output(*output));
        }
        if let Some(history) = outputs.first().and_then(|first| self.histories.get_mut(&first.task.job)) {
            history.finished.retain(|(_, output, _)| !outputs.contains(output));
        }
    }

    /// Refuses an earlier epoch than the latest. A later one deposes the coordinator that waits for tasks here.
    pub(super) fn raise_epoch(&mut self, job: JobId, epoch: u32) -> Result<()> {
        let history = self.histories.entry(job).or_default();
        if epoch <= history.epoch {
            return if epoch < history.epoch { Err(superseded(job)) } else { Ok(()) };
        }
        history.epoch = epoch;
        let mut reports: Vec<ResultSender> =
            self.slots.remove(job, |_| true).into_iter().map(|task| task.report).collect();
        let running = self.running.iter_mut().filter(|(output, _)| output.task.job == job);
        reports.extend(running.filter_map(|(_, task)| task.report.take()));
        for report in reports {
            self.answer(job, report, Err(superseded(job)));
        }
        Ok(())
    }

    /// A new coordinator waits for a task that an earlier one has started.
    pub(super) fn attach(&mut self, output: OutputId, epoch: u32, report: ResultSender) {
        let job = output.task.job;
        let lost = Error::OutputLost { output, holder: self.jobs.me };
        let result = match (self.histories.get(&job), self.running.get_mut(&output)) {
            (Some(history), _) if epoch < history.epoch => Err(superseded(job)),
            (Some(_), Some(task)) if task.cancel.is_some() && task.report.is_none() => {
                (task.report, task.terms.epoch) = (Some(report), epoch);
                return self.kept.attached(job);
            }
            (Some(history), _) => {
                history.finished.iter().rfind(|(_, other, _)| *other == output).map(|(.., it)| it.clone()).ok_or(lost)
            }
            (None, _) => Err(lost),
        };
        // The coordinator may be gone again.
        let _ = report.send(result);
    }

    /// The coordinator has stopped waiting for a task. Unless it has cancelled it, a running task goes on.
    pub(super) fn abandon(&mut self, output: OutputId, is_cancelled: bool) {
        let (job, now) = (output.task.job, self.jobs.ports.clock.now());
        for _ in self.slots.remove(job, |task| task.spec.output == output && task.report.is_canceled()) {
            self.kept.ended(job, now);
        }
        // Another coordinator may wait for it by now.
        if let Some(task) = self.running.get_mut(&output)
            && task.report.take_if(|report| report.is_canceled()).is_some()
        {
            task.cancel.take_if(|_| is_cancelled);
            self.kept.ended(job, now);
        }
    }

    /// The job's coordinator is alive, so it has given up those of its own tasks whose flows broke.
    pub(super) fn stop_orphans(&mut self, job: JobId) {
        let epoch = self.histories.get(&job).map(|history| history.epoch);
        for (_, task) in self.running.iter_mut().filter(|(output, _)| output.task.job == job) {
            task.cancel.take_if(|_| task.report.is_none() && epoch == Some(task.terms.epoch));
        }
    }
}
