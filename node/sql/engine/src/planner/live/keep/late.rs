//! Tells late rows from those on time, by the watermark before their append.
//!
//! A row is late for a window that ends at or before that watermark. It is late for its session if its time is before
//! the watermark, because it might then lengthen a session that has been emitted.

use std::sync::Arc;

use arrow::datatypes::DataType;
use datafusion::common::Result as DfResult;
use datafusion::common::tree_node::{Transformed, TransformedResult, TreeNodeRecursion};
use datafusion::logical_expr::{Expr, LogicalPlan, Projection, cast, lit};
use shoal_arrow::walk::Walk;
use shoal_optimizer::{TimeWindow, WindowShape};

use super::followed::FollowedInputs;
use super::roles::timed_window;
use crate::relations::columns::{all_columns, column_at, column_named, filter, project, union_all, union_by_name};
use crate::relations::live_rows::{LiveRows, WATERMARK};

/// Leaves each row out of the windows for which it is late.
pub(super) fn on_time(rows: LogicalPlan, followed: &FollowedInputs) -> DfResult<LogicalPlan> {
    let guard = |node: LogicalPlan| {
        let window = timed_window(&node, followed).filter(|(_, clocks)| clocks.iter().any(|clock| !clock.is_arrival));
        let (Some((window, _)), LogicalPlan::Projection(mark)) = (window, &node) else {
            return Ok(Transformed::no(node));
        };
        let guarded = match window.shape {
            WindowShape::Session { .. } => {
                let rows = with_watermark(LogicalPlan::clone(&mark.input), followed)?;
                let is_on_time = is_late(&window, &rows)?.is_not_true();
                project(filter(rows, is_on_time)?, mark.expr.clone())?
            }
            WindowShape::Hop { .. } => {
                let rows = with_watermark(node.clone(), followed)?;
                let has_closed = microseconds(column_at(&rows, window.end)).lt_eq(column_named(&rows, WATERMARK)?);
                project(filter(rows, has_closed.is_not_true())?, all_columns(&node))?
            }
        };
        Ok(Transformed::new(guarded, true, TreeNodeRecursion::Jump))
    };
    rows.transform_down(guard).data()
}

/// Returns the rows that are late for some window of a plan, with the columns that they have before it.
pub(super) fn late_rows(plan: &LogicalPlan, followed: &FollowedInputs) -> DfResult<LogicalPlan> {
    let (mut seen, mut late) = (Vec::<LogicalPlan>::new(), Vec::new());
    plan.apply(|node| {
        if let (Some((window, clocks)), LogicalPlan::Projection(mark)) = (timed_window(node, followed), node)
            && !seen.contains(node)
        {
            let rows = with_watermark(LogicalPlan::clone(&mark.input), followed)?;
            let is_late =
                if clocks.iter().all(|clock| clock.is_arrival) { lit(false) } else { is_late(&window, &rows)? };
            late.push(project(filter(rows, is_late)?, all_columns(&mark.input))?);
            seen.push(node.clone());
        }
        Ok(TreeNodeRecursion::Continue)
    })?;
    union_by_name(late)
}

fn is_late(window: &TimeWindow<'_>, rows: &LogicalPlan) -> DfResult<Expr> {
    let (end, watermark) = (microseconds(window.earliest_end()), column_named(rows, WATERMARK)?);
    Ok(if matches!(window.shape, WindowShape::Session { .. }) { end.lt(watermark) } else { end.lt_eq(watermark) })
}

fn microseconds(time: Expr) -> Expr {
    cast(time, DataType::Int64)
}

/// Adds [`WATERMARK`] to the columns of a row-wise plan.
pub(crate) fn with_watermark(plan: LogicalPlan, followed: &FollowedInputs) -> DfResult<LogicalPlan> {
    with_carried(plan, followed, WATERMARK)
}

/// Carries a column that only the plans of logs have up through a row-wise plan.
pub(super) fn with_carried(plan: LogicalPlan, followed: &FollowedInputs, column: &str) -> DfResult<LogicalPlan> {
    with_all_carried(plan, followed, &[column])
}

pub(super) fn with_all_carried(
    plan: LogicalPlan,
    followed: &FollowedInputs,
    columns: &[&str],
) -> DfResult<LogicalPlan> {
    let beside = |input: &LogicalPlan, mut exprs: Vec<Expr>| {
        let input = with_all_carried(input.clone(), followed, columns)?;
        for column in columns {
            exprs.push(column_named(&input, column)?);
        }
        Projection::try_new(exprs, Arc::new(input)).map(LogicalPlan::Projection)
    };
    match plan {
        LogicalPlan::TableScan(scan) => LiveRows::with_carried(&scan, columns),
        LogicalPlan::Projection(projection) => beside(&projection.input, projection.expr),
        LogicalPlan::Union(union) => {
            union_all(union.inputs.iter().map(|input| beside(input, all_columns(input))).collect::<DfResult<_>>()?)
        }
        other => {
            let carry = |input: LogicalPlan| match followed.grows(&input) {
                true => with_all_carried(input, followed, columns).map(Transformed::yes),
                false => Ok(Transformed::no(input)),
            };
            other.map_children(carry)?.data.recompute_schema()
        }
    }
}
