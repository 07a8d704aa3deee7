//! `EXPLAIN`: the stages of a query and their operators.

use std::sync::Arc;

use arrow::array::{Int64Array, RecordBatch, StringArray};
use arrow::datatypes::{DataType, Field, Schema};
use shoal_ports::Planning;
use shoal_types::{Error, JobPlan, Result};

use crate::planner::live::LiveSnapshot;
use crate::planner::stages::stage_texts::stage_texts;
use crate::planner::{PlannedJob, PreparedQuery, Sink};
use crate::state::Planner;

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
