use std::sync::Arc;

use arrow::array::{Int64Array, RecordBatch, StringArray};
use arrow::datatypes::{DataType, Field, Schema};
use datafusion::datasource::memory::MemorySourceConfig;
use datafusion::physical_plan::displayable;
use shoal_types::{Error, JobPlan, Result, StageInput, StagePlan, wire};

use super::codec::{ShoalCodec, encode_plan};
use super::fragment::{Fragment, JoinKeys, Part, StageFragment};
use super::split::Draft;
use super::{Planned, title_of};

/// The text of a job's plan: a row per line, with the number of its stage.
///
/// Scalar subqueries have been run by then: the plan that follows from their
/// values is the one that is shown.
pub(super) fn text(planned: &Planned) -> Result<RecordBatch> {
    let mut numbers = Vec::new();
    let mut lines = Vec::new();
    for (at, (stage, display)) in planned.job.stages.iter().zip(&planned.displays).enumerate() {
        let mut line = |text: String| {
            numbers.push(at as i64);
            lines.push(text);
        };
        line(heading(&planned.job, stage, at + 1 == planned.job.stages.len()));
        display.lines().for_each(|text| line(format!("  {text}")));
    }
    let schema = Arc::new(Schema::new(vec![
        Field::new("stage", DataType::Int64, false),
        Field::new("plan", DataType::Utf8, false),
    ]));
    let columns = vec![Arc::new(Int64Array::from(numbers)) as _, Arc::new(StringArray::from(lines)) as _];
    RecordBatch::try_new(schema, columns).map_err(|error| Error::bug(format!("writing a plan as rows: {error}")))
}

/// The operators of a stage, one in each line.
pub(super) fn stage(draft: &Draft) -> String {
    let plan = displayable(draft.plan.as_ref()).indent(false);
    match draft.join_keys {
        JoinKeys::FilteredBy(input) => format!("Bloom filter: keys of stage {}\n{plan}", draft.inputs[input].stage()),
        JoinKeys::Unused | JoinKeys::Published => plan.to_string(),
    }
}

/// A job whose answer is these rows, which are known without one.
pub(super) fn constant(title: &str, rows: &RecordBatch, version: &str, codec: &ShoalCodec) -> Result<JobPlan> {
    let failed = |what: String| Error::bug(format!("writing rows into a plan: {what}"));
    let plan = MemorySourceConfig::try_new_exec(&[vec![rows.clone()]], rows.schema(), None)
        .map_err(|error| failed(error.to_string()))?;
    let fragment = StageFragment {
        plan: encode_plan(&(plan as _), codec).map_err(|error| failed(error.to_string()))?,
        dealt: false,
        join_keys: JoinKeys::Unused,
        bucket_offset: 0,
        buckets: 1,
        answer: true,
        pins: Vec::new(),
    };
    let fragment = wire::encode(&Fragment { engine: version.to_owned(), part: Part::Stage(fragment) })?;
    let stage = StagePlan {
        title: "what is known".into(),
        fragment,
        partitions: 1,
        buckets: 1,
        inputs: Vec::new(),
        chunks: vec![Vec::new()],
    };
    Ok(JobPlan { title: title_of(title), stages: vec![stage], engine: version.to_owned() })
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
