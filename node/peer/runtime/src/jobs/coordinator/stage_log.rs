//! The inputs and times of a plan's stages. Unlike a job's events, they are kept for any number of tasks.

use std::time::Duration;

use shoal_types::{GraphStage, JobEvent, JobPlan, StageId, StageInput, StageProgress, TaskReport};

#[derive(Debug, Default)]
pub(super) struct StageLog(Vec<LoggedStage>);

#[derive(Debug)]
struct LoggedStage {
    inputs: Vec<StageInput>,
    /// The job's age when the first task started, and when the latest one started or finished.
    span: Option<(Duration, Duration)>,
}

impl StageLog {
    pub(super) fn new(plan: &JobPlan) -> Self {
        Self(plan.stages.iter().map(|stage| LoggedStage { inputs: stage.inputs.clone(), span: None }).collect())
    }

    /// Notes an event that happens when the job is `age` old.
    pub(super) fn record(&mut self, event: &JobEvent, age: Duration) {
        let (output, began) = match event {
            JobEvent::Started { output, .. } => (output, age),
            // An earlier coordinator may have started it.
            JobEvent::Finished { output, elapsed_ms, .. } => {
                (output, age.saturating_sub(Duration::from_millis(*elapsed_ms)))
            }
            _ => return,
        };
        if let Some(stage) = self.0.get_mut(output.task.stage.0 as usize) {
            stage.span = Some((stage.span.map_or(began, |(first, _)| first.min(began)), age));
        }
    }

    /// The stages at the job's `age`, with the reports of their accepted attempts.
    pub(super) fn stages<'a>(
        &self,
        progress: Vec<StageProgress>,
        reports: impl Iterator<Item = (StageId, &'a TaskReport)>,
        age: Duration,
    ) -> Vec<GraphStage> {
        let timed = self.0.iter().zip(progress).map(|(logged, progress)| {
            let mut stage = GraphStage::new(progress, logged.inputs.clone());
            let is_running = stage.progress.running > 0;
            let elapsed =
                logged.span.map(|(first, latest)| if is_running { age } else { latest }.saturating_sub(first));
            stage.elapsed_ms = elapsed.map(|elapsed| elapsed.as_millis() as u64);
            stage
        });
        let mut stages: Vec<GraphStage> = timed.collect();
        for (id, report) in reports {
            let Some(stage) = stages.get_mut(id.0 as usize) else { continue };
            // These numbers come from other peers: an overflow is no reason to fail.
            stage.rows = report.rows.iter().copied().fold(stage.rows, u64::saturating_add);
            stage.bytes = report.bytes.iter().copied().fold(stage.bytes, u64::saturating_add);
            stage.task_ms = stage.task_ms.saturating_add(report.elapsed_ms);
        }
        stages
    }
}

#[cfg(test)]
mod tests {
    use shoal_types::{JobId, OutputId, PeerId, TaskId};

    use super::*;

    const PEER: PeerId = PeerId::from_bytes([1; 32]);

    fn log() -> StageLog {
        StageLog(vec![LoggedStage { inputs: Vec::new(), span: None }])
    }

    fn output(partition: u32) -> OutputId {
        OutputId { task: TaskId { job: JobId::from_bytes([9; 10]), stage: StageId(0), partition }, attempt: 0 }
    }

    fn finished(partition: u32, elapsed_ms: u64) -> JobEvent {
        JobEvent::Finished { output: output(partition), peer: PEER, rows: 0, elapsed_ms }
    }

    /// The stage after nine seconds.
    fn stage(log: &StageLog, running: u32, reports: &[TaskReport]) -> GraphStage {
        let progress = StageProgress { title: "scan".into(), tasks: 2, running, done: 0, reruns: 0 };
        log.stages(vec![progress], reports.iter().map(|report| (StageId(0), report)), Duration::from_secs(9)).remove(0)
    }

    #[test]
    fn the_time_of_a_stage_runs_from_its_first_task_until_its_last_has_finished() {
        let mut log = log();
        assert_eq!(stage(&log, 0, &[]).elapsed_ms, None);
        log.record(&JobEvent::Started { output: output(0), peer: PEER }, Duration::from_secs(1));
        log.record(&JobEvent::Started { output: output(1), peer: PEER }, Duration::from_secs(2));
        log.record(&finished(0, 500), Duration::from_secs(3));
        assert_eq!(stage(&log, 1, &[]).elapsed_ms, Some(8_000));
        log.record(&finished(1, 500), Duration::from_secs(4));
        assert_eq!(stage(&log, 0, &[]).elapsed_ms, Some(3_000));
    }

    #[test]
    fn a_task_of_an_earlier_coordinator_counts_with_its_own_time() {
        let mut log = log();
        log.record(&finished(0, 700), Duration::from_secs(5));
        assert_eq!(stage(&log, 0, &[]).elapsed_ms, Some(700));
    }

    #[test]
    fn the_reports_of_a_stage_add_up_and_never_overflow() {
        let report = TaskReport { rows: vec![2, 3], bytes: vec![u64::MAX], elapsed_ms: 40, ..TaskReport::default() };
        let stage = stage(&log(), 0, &[report.clone(), report]);
        assert_eq!((stage.rows, stage.bytes, stage.task_ms), (10, u64::MAX, 80));
    }
}
