//! Computes once for each row which clause of a `MERGE` applies to it.
//!
//! ```text
//! before                                    after
//! Projection: CASE t.clause WHEN 0 …        Projection: CASE t.clause WHEN 0 …
//!   Filter: t.clause = CASE WHEN … END        Projection: t.*, n.*, CASE WHEN … END AS t.clause
//!     Join: t, n                                Join: t, n
//! ```
//!
//! SQL cannot add a column to a join and keep the names of its tables. So the query of changed rows has an empty
//! column, and states its value as a condition.

use datafusion::common::tree_node::{Transformed, TransformedResult};
use datafusion::common::{Result as DfResult, internal_err};
use datafusion::logical_expr::{BinaryExpr, Expr, LogicalPlan, Operator, Projection};
use shoal_arrow::walk::Walk;
use shoal_sql::RowAction;

/// Replaces the condition that defines [`RowAction::MERGE_CLAUSE`] by a projection.
pub(super) fn compute_merge_clause(plan: LogicalPlan) -> DfResult<LogicalPlan> {
    let is_clause = |expr: &Expr| expr.try_as_col().is_some_and(|column| column.name == RowAction::MERGE_CLAUSE);
    let compute = |node| match node {
        LogicalPlan::Filter(filter) if filter.predicate.exists(|part| Ok(is_clause(part)))? => {
            let Expr::BinaryExpr(BinaryExpr { left, op: Operator::Eq, mut right }) = filter.predicate else {
                return internal_err!("the clause of a MERGE has no definition");
            };
            let columns = filter.input.schema().iter().map(|(table, field)| match Expr::from((table, field)) {
                column if is_clause(&column) => {
                    std::mem::take(right.as_mut()).alias_qualified(table.cloned(), field.name())
                }
                column => column,
            });
            let columns = columns.collect();
            if !is_clause(&left) {
                return internal_err!("the clause of a MERGE is defined as {left}");
            }
            Projection::try_new(columns, filter.input).map(LogicalPlan::Projection).map(Transformed::yes)
        }
        other => Ok(Transformed::no(other)),
    };
    plan.transform_down(compute).data()
}
