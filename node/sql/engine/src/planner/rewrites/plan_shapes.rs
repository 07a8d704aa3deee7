//! Recognizes the simple logical plans for which the planner runs jobs of its own.

use std::sync::Arc;

use arrow::datatypes::DataType;
use datafusion::catalog::TableProvider;
use datafusion::common::Result as DfResult;
use datafusion::datasource::source_as_provider;
use datafusion::logical_expr::{Expr, FetchType, LogicalPlan, SkipType, Sort};
use shoal_arrow::walk::Walk;

/// The most rows of a top K. With more, most batches of a scan would have one.
const TOP_ROWS_MAX: usize = 1_000;

/// Returns the sort below a plan's limit and projections, and the number of rows that the limit takes from it.
pub(super) fn top_k(plan: &LogicalPlan, rows: Option<usize>) -> Option<(&Sort, usize)> {
    match plan {
        LogicalPlan::Projection(projection) => top_k(&projection.input, rows),
        LogicalPlan::Limit(limit) => match (limit.get_skip_type().ok()?, limit.get_fetch_type().ok()?) {
            (SkipType::Literal(skip), FetchType::Literal(Some(fetch))) => top_k(&limit.input, skip.checked_add(fetch)),
            _ => None,
        },
        LogicalPlan::Sort(sort) => Some((sort, sort.fetch.or(rows).filter(|rows| (1..=TOP_ROWS_MAX).contains(rows))?)),
        _ => None,
    }
}

/// Returns the table, if the plan only filters and projects one, and gives the same rows each time.
pub(super) fn scanned_table(plan: &LogicalPlan) -> Option<Arc<dyn TableProvider>> {
    if !plan.expressions().iter().all(is_repeatable) {
        return None;
    }
    match plan {
        LogicalPlan::Projection(projection) => scanned_table(&projection.input),
        LogicalPlan::Filter(filter) => scanned_table(&filter.input),
        LogicalPlan::SubqueryAlias(alias) => scanned_table(&alias.input),
        LogicalPlan::TableScan(scan) if scan.fetch.is_none() => source_as_provider(&scan.source).ok(),
        _ => None,
    }
}

/// Follows a column through filters and projections to the node that produces it, unless a projection computes it.
pub(super) fn column_origin(plan: &LogicalPlan, column: usize) -> Option<(&LogicalPlan, usize)> {
    match plan {
        LogicalPlan::Projection(projection) => {
            let expr = projection.expr.get(column)?.clone().unalias_nested().data;
            column_origin(&projection.input, projection.input.schema().maybe_index_of_column(expr.try_as_col()?)?)
        }
        LogicalPlan::Filter(filter) => column_origin(&filter.input, column),
        LogicalPlan::SubqueryAlias(alias) => column_origin(&alias.input, column),
        _ => Some((plan, column)),
    }
}

/// Follows a column to the table that has it, unless it is computed.
pub(super) fn table_column(plan: &LogicalPlan, column: usize) -> Option<(Arc<dyn TableProvider>, usize)> {
    let (LogicalPlan::TableScan(scan), column) = column_origin(plan, column)? else { return None };
    let column = scan.projection.as_ref().map_or(Some(column), |columns| columns.get(column).copied())?;
    Some((source_as_provider(&scan.source).ok()?, column))
}

/// Whether no node of a plan has a subquery or draws random values.
pub(super) fn has_only_repeatable_expressions(plan: &LogicalPlan) -> bool {
    matches!(plan.exists(|node| Ok(!node.expressions().iter().all(is_repeatable))), Ok(false))
}

/// Whether some node of a plan has a column whose name matches.
pub(super) fn has_column_named(plan: &LogicalPlan, matches: fn(&str) -> bool) -> bool {
    !matches!(plan.exists(|node| Ok(node.schema().fields().iter().any(|field| matches(field.name())))), Ok(false))
}

/// Whether values of a type are in one group exactly if their bits are equal.
pub(super) fn is_compared_by_bits(data_type: &DataType) -> bool {
    let is_time = matches!(data_type, DataType::Date32 | DataType::Timestamp(..));
    data_type.is_integer()
        || data_type.is_decimal()
        || data_type.is_string()
        || is_time
        || *data_type == DataType::Boolean
}

/// Replaces a node in a chain of nodes with one input each. The new node must have the same columns.
pub(super) fn with_replaced(plan: &LogicalPlan, old: &LogicalPlan, new: LogicalPlan) -> DfResult<LogicalPlan> {
    match plan.inputs()[..] {
        _ if std::ptr::eq(plan, old) => Ok(new),
        [input] => plan.with_new_exprs(plan.expressions(), vec![with_replaced(input, old, new)?]),
        _ => datafusion::common::internal_err!("a node to replace is not in its plan"),
    }
}

fn is_repeatable(expr: &Expr) -> bool {
    let is_subquery = |expr: &Expr| {
        Ok(matches!(expr, Expr::ScalarSubquery(_) | Expr::InSubquery(_) | Expr::Exists(_) | Expr::SetComparison(_)))
    };
    !expr.is_volatile() && matches!(expr.exists(is_subquery), Ok(false))
}
