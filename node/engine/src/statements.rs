//! SQL statements: one file for each kind that is more than a plain query.

mod describe;
mod explain;
mod show_tables;
mod summarize;

use std::sync::Arc;

use arrow::array::{ArrayRef, RecordBatch};
use shoal_ports::Planning;
use shoal_sql::StatementKind;
use shoal_types::{Error, JobPlan, QuerySource, Result};

use crate::front_end::SqlQuery;
use crate::planner::Planner;

/// Plans the job that answers a statement.
pub(crate) async fn plan_statement(
    planner: &Planner,
    source: QuerySource,
    task_memory_bytes: u64,
    planning: &Arc<dyn Planning>,
) -> Result<JobPlan> {
    let (parsed, kind) = SqlQuery::parse_source(&source)?;
    let query = planner.prepare(source, parsed, planning).await?;
    match kind {
        StatementKind::Query => planner.plan_cached(&query, task_memory_bytes, planning).await,
        StatementKind::Explain => explain::plan(planner, &query, task_memory_bytes, planning).await,
        StatementKind::Describe => describe::plan(planner, &query, planning).await,
        StatementKind::Summarize(subquery) => {
            summarize::plan(planner, &query, &subquery, task_memory_bytes, planning).await
        }
        StatementKind::ShowTables { below, like } => {
            let rows = show_tables::rows(below.as_deref(), like.as_deref(), planning).await?;
            planner.constant_job(query.parsed.text(), &rows, planning)
        }
    }
}

fn batch<const COLUMNS: usize>(columns: [(&str, ArrayRef); COLUMNS]) -> Result<RecordBatch> {
    RecordBatch::try_from_iter(columns).map_err(|error| Error::bug(format!("making a table: {error}")))
}
