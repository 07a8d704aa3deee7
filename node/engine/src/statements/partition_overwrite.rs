//! `INSERT OVERWRITE … PARTITION` and `REPLACE WHERE`: an overwrite of some partitions, which reads none of their rows.

use std::collections::BTreeSet;
use std::sync::Arc;

use arrow::datatypes::{DataType, Schema};
use datafusion::common::tree_node::{Transformed, TransformedResult, TreeNode};
use datafusion::common::{Column, DFSchema, Result as DfResult};
use datafusion::logical_expr::expr_rewriter::unnormalize_col;
use datafusion::logical_expr::{Expr, LogicalPlan};
use shoal_arrow::error::planning_error;
use shoal_delta::{Snapshot, TableMetadata};
use shoal_sql::{PartitionClause, QueryPart};
use shoal_tables::snapshot::ByteSource;
use shoal_types::{Error, Result};

use super::request::{StatementRequest, rows_in};
use super::requested_write::check_comparable;
use crate::catalog::CatalogTable;
use crate::planner::{FileSelection, PreparedQuery};
use crate::writer::{PartitionCondition, ReadPartitions, WriteDestination, WritePlan};

const OTHER_ROWS: &str = "replace other rows in one commit by BEGIN; DELETE …; INSERT …; COMMIT";

/// Refuses a clause that names other columns than those which partition the table.
pub(super) fn check_clause(
    request: &StatementRequest<'_>,
    table: &TableMetadata,
    clause: &PartitionClause,
) -> Result<()> {
    clause.fixed.iter().chain(&clause.dynamic).try_for_each(|name| check_column(request, table, name))
}

/// Narrows the overwrite of a whole table, by these rows, to the partitions of a clause.
pub(super) async fn narrow(
    request: &StatementRequest<'_>,
    table: &CatalogTable,
    clause: &PartitionClause,
    (rows, write): (&PreparedQuery, &mut WritePlan),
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
    let condition = condition_of(request, &table.snapshot, &query).await?;
    transaction.removed = condition.files_among(&table.snapshot.files).map_err(planning_error)?;
    *deleted = rows_in(&transaction.removed);
    (*read, *confined_to) = (ReadPartitions::Matching(vec![condition.clone()]), Some(condition));
    Ok(())
}

/// Takes the condition out of the plan of `SELECT condition FROM table`.
async fn condition_of(
    request: &StatementRequest<'_>,
    table: &Snapshot,
    query: &PreparedQuery,
) -> Result<PartitionCondition> {
    if *request.schema_of(query).await?.field(0).data_type() != DataType::Boolean {
        return Err(Error::invalid("REPLACE WHERE needs a condition", "for example: REPLACE WHERE day = '2026-03-01'"));
    }
    let source = ByteSource::Planning(Arc::clone(request.catalog.planning));
    let (state, _, plan) = Box::pin(request.catalog.planner.logical_plan(query, source, None)).await?;
    let found = state.optimize(&plan).and_then(|plan| over_scan(&plan)).map_err(planning_error)?;
    let Some((condition, scanned)) = found else {
        return Err(Error::invalid(
            "only their columns and constants can tell which partitions are replaced",
            OTHER_ROWS,
        ));
    };
    let used: BTreeSet<String> = condition.column_refs().iter().map(|column| column.name.clone()).collect();
    used.iter().try_for_each(|name| check_column(request, &table.metadata, name))?;
    let fields: Vec<_> = scanned.fields().iter().filter(|field| used.contains(field.name())).cloned().collect();
    PartitionCondition::new(&Schema::new(fields), &unnormalize_col(condition)).map_err(planning_error)?.in_table(table)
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
        false => Err(Error::invalid(format!("{} is not partitioned by {name}", request.name), OTHER_ROWS)),
    }
}
