//! Describes the stages of a plan, as `EXPLAIN` shows them.

use shoal_types::{JobPlan, StageInput, StagePlan};

use crate::planner::PlannedJob;

/// Returns for each stage its heading, and its operators below that.
pub(crate) fn stage_texts(planned: &PlannedJob) -> Vec<String> {
    let text = |(at, (stage, display)): (usize, (&StagePlan, &String))| {
        let heading = heading(&planned.job, stage, at + 1 == planned.job.stages.len());
        display.lines().fold(heading, |text, line| text + "\n  " + line)
    };
    planned.job.stages.iter().zip(&planned.displays).enumerate().map(text).collect()
}

pub(crate) fn heading(job: &JobPlan, stage: &StagePlan, last: bool) -> String {
    let inputs: Vec<String> = stage
        .inputs
        .iter()
        .map(|input| match input {
            StageInput::Partitioned(stage) => format!("its bucket of stage {stage}"),
            StageInput::Broadcast(stage) if job.stages[stage.0 as usize].buckets > 1 => {
                format!("the keys of stage {stage}")
            }
            StageInput::Broadcast(stage) => format!("all of stage {stage}"),
        })
        .collect();
    let from = if inputs.is_empty() { String::new() } else { format!(", each reads {}", inputs.join(" and ")) };
    let tasks = if stage.partitions == 1 { "1 task".to_owned() } else { format!("{} tasks", stage.partitions) };
    let to = match (last, stage.buckets) {
        (true, _) => ", the answer".to_owned(),
        (false, 1) => String::new(),
        (false, buckets) => format!(", dealt into {buckets} buckets"),
    };
    format!("{tasks}: {}{from}{to}", stage.title)
}
