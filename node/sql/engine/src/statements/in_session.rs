//! Plans a statement of a session. Its answer brings the session as it is after the statement.

mod settings;

use std::sync::Arc;

use arrow::array::StringArray;
use shoal_arrow::wall_clock;
use shoal_ports::Planning;
use shoal_sql::{Parameters, Session, TransactionControl, parse_transaction_control, setting_statement_tag};
use shoal_types::{JobPlan, QuerySource, Result};

use super::request::batch;
use super::{plan_statement, transaction};
use crate::catalog::Catalog;
use crate::planner::with_answer_metadata;
use crate::state::Planner;

pub(super) async fn plan(
    planner: &Planner,
    source: &QuerySource,
    task_memory_bytes: u64,
    planning: &Arc<dyn Planning>,
) -> Result<JobPlan> {
    let (began_ms, before) = (wall_clock::now_ms(), Session::of_source(source)?.unwrap_or_default());
    let (catalog, source) = &Catalog::of_source(planner, planning, source).await?;
    let text = Parameters::text_of(source).unwrap_or_default();
    let job = if let Some(mut control) = parse_transaction_control(&text)? {
        if let TransactionControl::Begin(modes) = &mut control {
            *modes = before.settings.with_default_modes(*modes);
        }
        Box::pin(transaction::control(catalog, &control, task_memory_bytes)).await?;
        status(catalog, &text, control.tag())?
    } else if let Some(tag) = setting_statement_tag(&text) {
        Box::pin(settings::run(catalog, source, task_memory_bytes)).await?;
        catalog.fix_snapshot_time(began_ms);
        status(catalog, &text, tag)?
    } else {
        shoal_sql::postgres::refuse_missing_statement(&text)?;
        settings::check_read_only(catalog, source)?;
        settings::run_set_config(catalog, source, &text)?;
        transaction::check_age(catalog)?;
        let job = Box::pin(plan_statement(catalog, source, task_memory_bytes)).await?;
        catalog.adopt_pending_entries().await?;
        transaction::check_tables_commit_together(catalog)?;
        catalog.fix_snapshot_time(began_ms);
        job
    };
    let after = catalog.with_session(|session| session.clone()).unwrap_or_default();
    if after == before {
        return Ok(job);
    }
    transaction::delete_unused_scratch(catalog, &before, &after).await;
    with_answer_metadata(job, Session::METADATA_KEY, after.encode()?)
}

/// Returns the job of a statement that only changes its session. It answers with one word, in the column `status`.
pub(super) fn status(catalog: &Catalog<'_>, text: &str, word: &str) -> Result<JobPlan> {
    let rows = batch([("status", Arc::new(StringArray::from(vec![word])))])?;
    catalog.planner.constant_job(text, &rows, catalog.planning)
}
