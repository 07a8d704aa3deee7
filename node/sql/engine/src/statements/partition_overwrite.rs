//! `INSERT OVERWRITE … PARTITION` and `REPLACE WHERE`: an overwrite of some partitions or rows.

use std::collections::BTreeSet;
use std::sync::Arc;

use arrow::datatypes::{DataType, Schema};
use datafusion::common::tree_node::{Transformed, TransformedResult};
use datafusion::common::{Column, DFSchema, Result as DfResult};
use datafusion::logical_expr::expr_rewriter::unnormalize_col;
use datafusion::logical_expr::{Expr, LogicalPlan};
use shoal_arrow::error::planning_error;
use shoal_arrow::walk::Walk;
use shoal_delta::{Snapshot, TableMetadata};
use shoal_sql::{PartitionClause, QueryPart};
use shoal_tables::snapshot::ByteSource;
use shoal_types::{Error, Result};

use super::change_rows::touched_files;
use super::request::{StatementRequest, rows_in};
use super::requested_write::check_comparable;
use crate::catalog::CatalogTable;
use crate::planner::{FileSelection, PreparedQuery};
use crate::session::values::read_partitions::{PartitionCondition, ReadPartitions};
use crate::session::values::row_rules::RowRule;
use crate::writer::{WriteDestination, WritePlan};

const OTHER_ROWS: &str = "replace other rows in one commit by BEGIN; DELETE …; INSERT …; COMMIT";

/// Refuses a clause that names other columns than those which partition the table.
pub(super) fn check_clause(
    request: &StatementRequest<'_>,
    table: &TableMetadata,
    clause: &PartitionClause,
) -> Result<()> {
    clause.fixed.iter().chain(&clause.dynamic).try_for_each(|name| check_column(request, table, name))
}

/// Narrows the overwrite of a whole table, by these rows, to what a clause names.
pub(super) async fn narrow(
    request: &StatementRequest<'_>,
    table: &CatalogTable,
    clause: &PartitionClause,
    (rows, write): (&mut PreparedQuery, &mut WritePlan),
) -> Result<()> {
    let WriteDestination::Table { transaction, deleted, keeps_other_partitions, read, confined_to, .. } =
        &mut write.destination
    else {
        return Err(Error::bug("an INSERT writes no table"));
    };
    let metadata = &table.snapshot.metadata;
    if !clause.dynamic.is_empty() {
        *keeps_other_partitions = true;
        return check_comparable(request, metadata, &*metadata.schema()?);
    }
    let no_files = FileSelection { only: Some(&[]), with_row_ids: false };
    let query = request.prepare_like(rows, QueryPart::IsReplaced, Some((table, no_files))).await?;
    if *request.schema_of(&query).await?.field(0).data_type() != DataType::Boolean {
        return Err(Error::invalid("REPLACE WHERE needs a condition", "for example: REPLACE WHERE day = '2026-03-01'"));
    }
    let Some((condition, is_on_partitions)) = condition_of(request, &table.snapshot, &query).await? else {
        return Err(Error::invalid("only their columns and constants can tell which rows are replaced", OTHER_ROWS));
    };
    if !is_on_partitions {
        write.rules.rules.push(RowRule::Replaces(condition));
        return Box::pin(replace_rows(request, table, rows, write)).await;
    }
    transaction.removed = condition.files_among(&table.snapshot.files).map_err(planning_error)?;
    *deleted = rows_in(&transaction.removed);
    (*read, *confined_to) = (ReadPartitions::Matching(vec![condition.clone()]), Some(condition));
    Ok(())
}

/// Makes the write rewrite the files in which rows pass the condition, as a DELETE does, beside its new rows.
async fn replace_rows(
    request: &StatementRequest<'_>,
    table: &CatalogTable,
    rows: &mut PreparedQuery,
    write: &mut WritePlan,
) -> Result<()> {
    let WritePlan { files, destination: WriteDestination::Table { transaction, deleted, read, .. }, .. } = write else {
        return Err(Error::bug("an INSERT writes no table"));
    };
    let mut snapshot = Snapshot::clone(&table.snapshot);
    snapshot.metadata = transaction.metadata.clone().unwrap_or(snapshot.metadata);
    let table = &CatalogTable { log: table.log.clone(), snapshot: snapshot.into() };
    let all = FileSelection { only: None, with_row_ids: true };
    let search = request.prepare_like(rows, QueryPart::TouchedFiles, Some((table, all))).await?;
    files.records_changes = table.snapshot.metadata.has_change_data_feed();
    let (mut rewritten, mut emptied) = (Vec::new(), Vec::new());
    for touched in touched_files(request, &search).await? {
        let file = table.snapshot.files.get(touched.index).ok_or_else(|| Error::bug("a row is in no file"))?;
        match file.live_rows == Some(touched.rows.unsigned_abs()) && !files.records_changes {
            true => emptied.push(file.clone()),
            false => rewritten.push(file.clone()),
        }
    }
    (*deleted, *read) = (rows_in(&emptied), request.read_partitions(&search).await?);
    transaction.removed = [&rewritten[..], &emptied].concat();

    let targets = match &rows.derivation.part {
        Some(QueryPart::AssignedRows(targets)) => targets.clone(),
        _ => vec![None; request.schema_of(rows).await?.fields().len()],
    };
    let (schema, width) = (table.snapshot.metadata.schema()?, files.sources.len());
    let columns = schema.fields().iter().map(|field| field.name().clone()).zip(files.sources.clone()).collect();
    (files.sources, files.action) = ((0..width).map(Some).collect(), Some(width));
    let old = FileSelection { only: Some(&rewritten), with_row_ids: false };
    *rows = request.prepare_like(rows, QueryPart::ReplacedRows(columns, targets), Some((table, old))).await?;
    Ok(())
}

/// Takes the condition out of the plan of `SELECT condition FROM table`, and tells whether partitions decide it.
/// Returns `None` if it depends on more than a row.
pub(super) async fn condition_of(
    request: &StatementRequest<'_>,
    table: &Snapshot,
    query: &PreparedQuery,
) -> Result<Option<(PartitionCondition, bool)>> {
    let source = ByteSource::Planning(Arc::clone(request.catalog.planning));
    let (state, _, plan) = Box::pin(request.catalog.planner.logical_plan(query, source, None)).await?;
    let found = state.optimize(&plan).and_then(|plan| over_scan(&plan)).map_err(planning_error)?;
    let Some((condition, scanned)) = found else { return Ok(None) };
    let used: BTreeSet<String> = condition.column_refs().iter().map(|column| column.name.clone()).collect();
    let is_on_partitions = used.iter().all(|name| check_column(request, &table.metadata, name).is_ok());
    let fields: Vec<_> = scanned.fields().iter().filter(|field| used.contains(field.name())).cloned().collect();
    let condition =
        PartitionCondition::new(&Schema::new(fields), &unnormalize_col(condition)).map_err(planning_error)?;
    Ok(Some((condition.in_table(table)?, is_on_partitions)))
}

/// Returns a plan's first column in terms of the columns of its scan, if it depends on nothing else.
fn over_scan(mut plan: &LogicalPlan) -> DfResult<Option<(Expr, Arc<DFSchema>)>> {
    let column_of = |plan: &LogicalPlan, at| Expr::Column(plan.schema().qualified_field(at).into());
    let mut expr = column_of(plan, 0);
    loop {
        let (schema, input, computed) = match plan {
            LogicalPlan::Projection(it) => (&it.schema, &it.input, &it.expr[..]),
            LogicalPlan::SubqueryAlias(it) => (&it.schema, &it.input, &[][..]),
            LogicalPlan::TableScan(_) => break,
            _ => return Ok(None),
        };
        let below = |at: usize| computed.get(at).cloned().unwrap_or_else(|| column_of(input, at));
        (expr, plan) = (replace_columns(expr, |column| schema.index_of_column(column).map(below))?, input.as_ref());
    }
    let asks = expr.exists(|it| Ok(matches!(it, Expr::ScalarSubquery(_) | Expr::InSubquery(_) | Expr::Exists(_))))?;
    Ok((!asks && !expr.is_volatile()).then(|| (expr.unalias_nested().data, Arc::clone(plan.schema()))))
}

fn replace_columns(expr: Expr, by: impl Fn(&Column) -> DfResult<Expr>) -> DfResult<Expr> {
    let replace = |part| match &part {
        Expr::Column(column) => by(column).map(Transformed::yes),
        _ => Ok(Transformed::no(part)),
    };
    expr.transform_up(replace).data()
}

fn check_column(request: &StatementRequest<'_>, table: &TableMetadata, name: &str) -> Result<()> {
    match table.partition_columns.iter().any(|column| column.to_lowercase() == name.to_lowercase()) {
        true => Ok(()),
        false => Err(Error::invalid(
            format!("{} is not partitioned by {name}", request.name),
            "say INSERT INTO … REPLACE WHERE",
        )),
    }
}
