//! Hands a statement about a table to its planner.

use shoal_sql::{Dependents, TableAction, TableStatement};
use shoal_types::{JobPlan, QuerySource, Result};

use super::broken_views::warn_of_broken_views;
use super::request::StatementRequest;
use super::upkeep::{Writer, keep_table};
use super::{
    alter, change_rows, change_source, clone_table, copy, create_live, create_table, create_view, drop, drop_cascade,
    history, insert, optimize, rename, repeated, restore, show_create, transaction, undrop, vacuum,
};
use crate::catalog::Catalog;

/// Plans a statement. One that writes no rows takes effect here, and its job only answers.
pub(super) async fn plan(
    catalog: &Catalog<'_>,
    source: &QuerySource,
    text: &str,
    statement: &TableStatement,
    task_memory_bytes: u64,
) -> Result<JobPlan> {
    let only_reads = matches!(
        statement.action,
        TableAction::History { .. }
            | TableAction::ShowCreate
            | TableAction::ShowDropped
            | TableAction::Repair { is_dry_run: true }
            | TableAction::Vacuum { is_dry_run: true, .. }
    );
    if !only_reads {
        catalog.check_write(&statement.name.folder)?;
        transaction::check_allowed(catalog, statement).await?;
    }
    if matches!(statement.action, TableAction::CreateTable(_) | TableAction::Insert(_) | TableAction::ChangeRows(_)) {
        Box::pin(keep_table(catalog, &statement.name, Writer::Statement, task_memory_bytes)).await?;
    }
    let id = repeated::transaction_id(catalog.planning);
    let request =
        &StatementRequest { catalog, source, text, name: &statement.name, task_memory_bytes, id, progress: None };
    if let Some(answer) = Box::pin(repeated::earlier_commit(request, &statement.action)).await? {
        return Ok(answer);
    }
    if matches!(
        statement.action,
        TableAction::Insert(_) | TableAction::ChangeRows(_) | TableAction::Alter(_) | TableAction::Optimize(_)
    ) {
        Box::pin(super::stored_formats::convert(request)).await?;
    }
    if request.returns_changes() && catalog.live(&statement.name.folder).await?.is_some() {
        return Err(shoal_types::Error::not_supported(
            "RETURNING is not supported for a source",
            "read its rows with a query",
        ));
    }
    match &statement.action {
        TableAction::CreateTable(create) => Box::pin(create_table::plan(request, create)).await,
        TableAction::CloneTable(clone) => Box::pin(clone_table::plan(request, clone)).await,
        TableAction::CreateView(create) => Box::pin(create_view::view(request, create)).await,
        TableAction::CreateSchema { if_not_exists } => create_view::schema(request, *if_not_exists).await,
        TableAction::Insert(insert) => Box::pin(insert::plan(request, insert)).await,
        TableAction::ChangeRows(change) => match Box::pin(change_source::plan(request, change)).await? {
            Some(job) => Ok(job),
            None => Box::pin(change_rows::plan(request, change)).await,
        },
        TableAction::AlterSource(alter) => Box::pin(create_live::alter_source(request, alter)).await,
        TableAction::Alter(alter) => Box::pin(alter::plan(request, alter)).await,
        TableAction::Rename(rename) => Box::pin(rename::plan(request, rename)).await,
        TableAction::DropNames(drop) => {
            let names = [request.name].into_iter().chain(&drop.others);
            let names = Vec::from_iter(names.filter(|_| drop.dependents == Dependents::Keep));
            Box::pin(warn_of_broken_views(request, drop.kind, &names, drop_cascade::plan(request, drop))).await
        }
        TableAction::Comment { column, text } => {
            Box::pin(alter::comment(request, column.as_deref(), text.as_deref())).await
        }
        TableAction::Drop { kind, if_exists, retain_ms } => {
            let dropping = drop::plan(request, *kind, *if_exists, *retain_ms);
            Box::pin(warn_of_broken_views(request, *kind, &[request.name], dropping)).await
        }
        TableAction::DropIndex { if_exists, cascades } => {
            Box::pin(alter::drop_index(request, *if_exists, *cascades)).await
        }
        TableAction::Undrop { id } => Box::pin(undrop::plan(request, id.as_deref())).await,
        TableAction::ShowDropped => Box::pin(undrop::show(request)).await,
        TableAction::Restore(version) => Box::pin(restore::restore(request, *version)).await,
        TableAction::Repair { is_dry_run } => Box::pin(restore::repair(request, *is_dry_run)).await,
        TableAction::Optimize(clauses) => Box::pin(optimize::plan(request, clauses)).await,
        TableAction::Vacuum { retain_ms, is_forced, is_dry_run } => {
            Box::pin(vacuum::plan(request, *retain_ms, *is_forced, *is_dry_run)).await
        }
        TableAction::Purge => Box::pin(vacuum::purge(request)).await,
        TableAction::History { limit } => history::plan(request, *limit).await,
        TableAction::ShowCreate => show_create::plan(request).await,
        TableAction::CreateLive(create) => Box::pin(create_live::plan(request, create)).await,
        TableAction::DropLive { kind, if_exists, cascades } => {
            Box::pin(drop::live(request, *kind, *if_exists, *cascades)).await
        }
        TableAction::Copy(copy) => Box::pin(copy::plan(request, copy)).await,
    }
}
