//! SQL statements: one file for each kind that is more than a plain query.

mod adopt_files;
mod alter;
mod assigned_rows;
mod broken_views;
mod catalog_change;
mod change_rows;
mod change_source;
mod clone_table;
mod copy;
mod create_live;
mod create_table;
mod create_view;
mod database_write;
mod declared_keys;
mod delivery;
mod describe;
mod drop;
mod drop_cascade;
mod explain;
mod foreign_definition;
mod history;
mod in_session;
mod insert;
mod macros;
mod managed_tables;
mod optimize;
mod partition_overwrite;
mod read_committed;
mod read_set;
mod referenced_keys;
mod rename;
mod repeated;
mod request;
mod requested_change;
mod requested_definition;
mod requested_replacement;
mod requested_write;
mod restore;
mod retype;
mod rules;
mod same_choice;
mod same_inputs;
mod schema_evolution;
mod show_create;
mod show_tables;
mod split_merge;
mod stored_formats;
mod stored_types;
mod table_statement;
mod transaction;
mod undrop;
mod upkeep;
mod upsert;
mod vacuum;

use std::sync::Arc;

use shoal_ports::Planning;
use shoal_sql::{Parameters, Session, StatementKind, parse_macro_statement, parse_table_statement};
use shoal_types::{JobPlan, QuerySource, Result};

use crate::catalog::Catalog;
use crate::front_end::SqlQuery;
use crate::planner::Sink;
use crate::planner::kept_rows::{self};
use crate::state::Planner;
use crate::writer::keep::KeepStep;

pub use catalog_change::{CatalogChange, catalog_folder, schema_drop_check};
pub(crate) use delivery::{MissingTable, plan_delivery};
pub use foreign_definition::ForeignDefinition;
pub(crate) use repeated::{find_commit, may_follow_conflict};
pub(crate) use transaction::is_commit;
pub(crate) use undrop::purge_expired;

/// Plans the job of a source of any front end.
pub(crate) async fn plan_source(
    planner: &Planner,
    source: QuerySource,
    task_memory_bytes: u64,
    planning: &Arc<dyn Planning>,
) -> Result<JobPlan> {
    Box::pin(transaction::finish_commits(planner, planning, task_memory_bytes)).await;
    if source.front_end == Session::FRONT_END {
        return Box::pin(in_session::plan(planner, &source, task_memory_bytes, planning)).await;
    }
    let catalog = Catalog::new(planner, planning);
    if SqlQuery::FRONT_ENDS.contains(&source.front_end.as_str()) {
        return plan_statement(&catalog, &source, task_memory_bytes).await;
    }
    if source.front_end == CatalogChange::FRONT_END {
        return catalog_change::plan_catalog_change(&catalog, &source).await;
    }
    if source.front_end == ForeignDefinition::FRONT_END {
        return Box::pin(foreign_definition::plan(&catalog, &source)).await;
    }
    if source.front_end == catalog_change::DROP_CHECK {
        return catalog_change::plan_drop_check(&catalog, &source).await;
    }
    if source.front_end == kept_rows::UPKEEP {
        return Box::pin(catalog.look_after_kept_rows(&source)).await;
    }
    let parsed = planner.front_ends.parse(&source)?;
    if let Some(sink) = parsed.keeps().map(|id| Sink::Keep(KeepStep::new(&catalog, id))) {
        let query = Box::pin(catalog.prepare_settled(&source, parsed)).await?;
        return Ok(Box::pin(planner.plan_job(&query, task_memory_bytes, planning, sink)).await?.job);
    }
    if let Some(write) = parsed.database_write() {
        return Box::pin(database_write::plan(&catalog, &source, write, task_memory_bytes)).await;
    }
    match parsed.write().cloned() {
        Some(write) => {
            Box::pin(requested_write::plan_requested_write(&catalog, (&source, parsed), &write, task_memory_bytes))
                .await
        }
        None => {
            let query = Box::pin(catalog.prepare_settled(&source, parsed)).await?;
            Box::pin(planner.plan_cached(&query, task_memory_bytes, planning)).await
        }
    }
}

/// Plans the job that answers a statement.
async fn plan_statement(catalog: &Catalog<'_>, source: &QuerySource, task_memory_bytes: u64) -> Result<JobPlan> {
    let (planner, planning) = (catalog.planner, catalog.planning);
    let (text, parameters) = Parameters::decode(source)?;
    if let Some(statement) = parse_macro_statement(&text, &parameters)? {
        return Box::pin(macros::plan(catalog, &text, &parameters, &statement)).await;
    }
    if let Some(statement) = parse_table_statement(&text, &parameters)? {
        if let Some(write) = database_write::of_statement(&statement)? {
            return Box::pin(database_write::plan(catalog, source, &write, task_memory_bytes)).await;
        }
        return Box::pin(table_statement::plan(catalog, source, &text, &statement, task_memory_bytes)).await;
    }
    let (query, kind) = Box::pin(catalog.prepare_narrowed(source)).await?;
    match kind {
        StatementKind::Query | StatementKind::Summarize => {
            planner.plan_cached(&query, task_memory_bytes, planning).await
        }
        StatementKind::Explain => explain::plan(planner, &query, task_memory_bytes, planning).await,
        StatementKind::Describe => describe::plan(planner, &query, planning).await,
        StatementKind::ShowTables { below, like } => {
            let rows = show_tables::rows(below.as_deref(), like.as_deref(), catalog).await?;
            planner.constant_job(query.parsed.text(), &rows, planning)
        }
    }
}
