//! `EXPLAIN`: the stages of a query and their operators.

use std::sync::Arc;

use arrow::array::{Int64Array, RecordBatch, StringArray};
use arrow::datatypes::{DataType, Field, Schema};
use shoal_ports::Planning;
use shoal_types::{Error, JobPlan, Result, StageInput, StagePlan};

use crate::live::LiveSnapshot;
use crate::planner::{PlannedJob, Planner, PreparedQuery, Sink};

pub(super) async fn plan(
    planner: &Planner,
    query: &PreparedQuery,
    task_memory_bytes: u64,
    planning: &Arc<dyn Planning>,
) -> Result<JobPlan> {
    let planned = planner.plan_job(query, task_memory_bytes, planning, Sink::Answer).await?;
    let notes = query.live.iter().filter_map(LiveSnapshot::explanation).collect();
    planner.constant_job(query.parsed.text(), &plan_rows(notes, &planned)?, planning)
}

/// Formats a job's plan as one row for each line, with its stage number. `notes` come first.
///
/// Scalar subqueries have already run, so the plan shows their values.
fn plan_rows(notes: Vec<String>, planned: &PlannedJob) -> Result<RecordBatch> {
    let mut numbers = vec![0; notes.len()];
    let mut lines = notes;
    for (at, text) in stage_texts(planned).iter().enumerate() {
        lines.extend(text.lines().map(str::to_owned));
        numbers.resize(lines.len(), at as i64);
    }
    let schema = Arc::new(Schema::new(vec![
        Field::new("stage", DataType::Int64, false),
        Field::new("plan", DataType::Utf8, false),
    ]));
    let columns = vec![Arc::new(Int64Array::from(numbers)) as _, Arc::new(StringArray::from(lines)) as _];
    RecordBatch::try_new(schema, columns).map_err(|error| Error::bug(format!("writing a plan as rows: {error}")))
}

/// Returns for each stage its heading, and its operators below that.
pub(crate) fn stage_texts(planned: &PlannedJob) -> Vec<String> {
    let text = |(at, (stage, display)): (usize, (&StagePlan, &String))| {
        let heading = heading(&planned.job, stage, at + 1 == planned.job.stages.len());
        display.lines().fold(heading, |text, line| text + "\n  " + line)
    };
    planned.job.stages.iter().zip(&planned.displays).enumerate().map(text).collect()
}

fn heading(job: &JobPlan, stage: &StagePlan, last: bool) -> String {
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
