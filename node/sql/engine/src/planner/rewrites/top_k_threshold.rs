//! Finds the last key of a top K over Parquet by a job, so that few rows are decoded.
//!
//! The job reads only what the first sort key and the filters need. Its result becomes a filter, by which the scan
//! skips row groups and batches (late materialisation).
//!
//! The last key of a top K over any subset of the rows serves too. So if the table is sorted by the key, jobs try its
//! first few row groups, and the others are never read.
//!
//! ```text
//! before               after
//! Limit: 10            Limit: 10
//!   Sort: x DESC, y      Sort: x DESC, y
//!     TableScan: t         Filter: x >= 97.5
//!                            TableScan: t
//! ```

use std::sync::Arc;

use arrow::datatypes::DataType;
use datafusion::common::tree_node::TreeNodeRecursion;
use datafusion::common::{Result as DfResult, ScalarValue};
use datafusion::logical_expr::{Expr, ExprSchemable, LogicalPlan, LogicalPlanBuilder, Sort, lit};
use shoal_arrow::error::planning_error;
use shoal_arrow::walk::Walk;
use shoal_tables::table::MeshTable;

use super::plan_shapes::{scanned_table, table_column, top_k};
use super::scalar_subqueries::evaluate_value;
use crate::planner::context::PlanningContext;
use crate::planner::fallback::Fallback;

/// A table must fill this many partitions of a scan to be worth a second job.
const PARTITIONS_MIN: u64 = 2;

/// The query's columns must be this many times as wide as those that the job reads.
const WIDTH_RATIO_MIN: usize = 4;

/// The assumed bytes of a value whose type has no fixed size.
const VALUE_BYTES: usize = 64;

/// Filters the input of a query's final top K by its last key, where that pays.
pub(crate) async fn with_threshold(context: &PlanningContext<'_>, plan: LogicalPlan) -> Result<LogicalPlan, Fallback> {
    let Some((sort, rows)) = top_k(&plan, None) else { return Ok(plan) };
    let bytes_min = context.planner.config.scan_bytes_target.saturating_mul(PARTITIONS_MIN);
    let table_bytes = scanned_table(&sort.input).and_then(|it| it.downcast_ref::<MeshTable>()?.near_parquet_bytes());
    if table_bytes.is_none_or(|bytes| bytes < bytes_min) {
        return Ok(plan);
    }
    // What is wrong with the query is reported when it is planned as it stands.
    let Ok(Some(of_all_rows)) = last_key(sort, rows, None) else { return Ok(plan) };
    let cutoffs = cutoffs(context, sort).await;
    let of_first_rows = cutoffs.into_iter().filter_map(|cutoff| last_key(sort, rows, Some(cutoff)).ok().flatten());
    let is_narrow = |job: &LogicalPlan| {
        matches!((scanned_width(context, job), scanned_width(context, &plan)),
            (Ok(keys), Ok(all)) if keys * WIDTH_RATIO_MIN <= all)
    };
    for job in of_first_rows.chain(std::iter::once(of_all_rows).filter(is_narrow)) {
        match evaluate_value(context, job).await {
            Ok(threshold) if threshold.is_null() => {}
            Ok(threshold) => return Ok(with_filter(&plan, &threshold).map_err(planning_error)?),
            Err(Fallback::SingleTask(_)) => break,
            Err(failed) => return Err(failed),
        }
    }
    Ok(plan)
}

/// Returns values of the first sort key that cut off ever more of the table's first row groups.
async fn cutoffs(context: &PlanningContext<'_>, sort: &Sort) -> Vec<ScalarValue> {
    let Some(key) = sort.expr.first() else { return Vec::new() };
    let column = key.expr.try_as_col().and_then(|column| sort.input.schema().maybe_index_of_column(column));
    let Some((table, column)) = column.and_then(|column| table_column(&sort.input, column)) else { return Vec::new() };
    match table.downcast_ref::<MeshTable>() {
        Some(table) => table.cutoffs(column, key.asc, &context.planner.footers).await,
        None => Vec::new(),
    }
}

/// Plans the query for the first sort key of row number `rows`, if the key is a column that compares as it sorts.
/// With a cutoff, only the rows before that count.
fn last_key(sort: &Sort, rows: usize, cutoff: Option<ScalarValue>) -> DfResult<Option<LogicalPlan>> {
    let Some(key) = sort.expr.first().filter(|key| matches!(key.expr, Expr::Column(_))) else { return Ok(None) };
    let data_type = key.expr.get_type(sort.input.schema())?;
    if !data_type.is_numeric() && !matches!(data_type, DataType::Date32 | DataType::Timestamp(..) | DataType::Utf8View)
    {
        return Ok(None);
    }
    let mut keys = LogicalPlanBuilder::from(Arc::clone(&sort.input)).project([key.expr.clone()])?;
    if let Some(cutoff) = cutoff {
        keys =
            keys.filter(if key.asc { key.expr.clone().lt(lit(cutoff)) } else { key.expr.clone().gt(lit(cutoff)) })?;
    }
    keys.sort([key.clone()])?.limit(rows - 1, Some(1))?.build().map(Some)
}

/// Estimates the bytes of a row in the columns that a plan reads.
fn scanned_width(context: &PlanningContext<'_>, plan: &LogicalPlan) -> DfResult<usize> {
    let mut width = 0;
    context.state.optimize(plan)?.apply(|node| {
        if let LogicalPlan::TableScan(scan) = node {
            let fields = scan.projected_schema.fields().iter();
            width += fields.map(|field| field.data_type().primitive_width().unwrap_or(VALUE_BYTES)).sum::<usize>();
        }
        Ok(TreeNodeRecursion::Continue)
    })?;
    Ok(width)
}

/// Drops the rows that come after `threshold` from the input of the sort that [`top_k`] finds.
fn with_filter(plan: &LogicalPlan, threshold: &ScalarValue) -> DfResult<LogicalPlan> {
    let LogicalPlan::Sort(sort) = plan else {
        let inputs = plan.inputs().into_iter().map(|input| with_filter(input, threshold));
        return plan.with_new_exprs(plan.expressions(), inputs.collect::<DfResult<_>>()?);
    };
    let Some(key) = sort.expr.first() else { return Ok(plan.clone()) };
    let (value, threshold) = (key.expr.clone(), lit(threshold.clone()));
    let is_kept = if key.asc { value.lt_eq(threshold) } else { value.gt_eq(threshold) };
    let is_kept = if key.nulls_first { is_kept.or(key.expr.clone().is_null()) } else { is_kept };
    let input = LogicalPlanBuilder::from(Arc::clone(&sort.input)).filter(is_kept)?.build()?;
    Ok(LogicalPlan::Sort(Sort { input: Arc::new(input), ..sort.clone() }))
}
