//! SQL statements: one file for each kind that is more than a plain query.

mod describe;
mod explain;
mod show_tables;
mod summarize;

use std::sync::Arc;

use arrow::array::{ArrayRef, RecordBatch};
use shoal_ports::Planning;
use shoal_sql::StatementKind;
use shoal_types::{Error, JobPlan, Query, QuerySource, Result};

use crate::front_end::SqlQuery;
use crate::planner::Planner;

/// Plans the job that answers a statement.
pub(crate) async fn plan_statement(
    planner: &Planner,
    statement: Query,
    planning: &Arc<dyn Planning>,
) -> Result<JobPlan> {
    let Query { sql, task_memory_bytes, .. } = statement;
    let (parsed, kind) = SqlQuery::parse(&sql)?;
    let query = planner.prepare(QuerySource::sql(&sql), parsed, planning).await?;
    match kind {
        StatementKind::Query => planner.plan_cached(&query, task_memory_bytes, planning).await,
        StatementKind::Explain => explain::plan(planner, &query, task_memory_bytes, planning).await,
        StatementKind::Describe => describe::plan(planner, &query, planning).await,
        StatementKind::Summarize(subquery) => {
            summarize::plan(planner, &query, &subquery, task_memory_bytes, planning).await
        }
        StatementKind::ShowTables { below, like } => {
            planner.constant_job(&sql, &show_tables::rows(below.as_deref(), like.as_deref(), planning).await?, planning)
        }
    }
}

fn batch<const COLUMNS: usize>(columns: [(&str, ArrayRef); COLUMNS]) -> Result<RecordBatch> {
    RecordBatch::try_from_iter(columns).map_err(|error| Error::bug(format!("making a table: {error}")))
}
