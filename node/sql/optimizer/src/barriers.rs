//! Keeps a query's conditions away from rows that its table no longer has, such as overwritten ones in a log.
//!
//! DataFusion merges filters and computes all terms for a whole batch, so `v::INT > 0` would fail on a value that is
//! gone. A filter that reads [`BARRIER_COLUMN`] is a barrier: only terms that cannot fail get into it or past it.

use std::sync::Arc;

use datafusion::logical_expr::utils::{conjunction, split_conjunction};
use datafusion::logical_expr::{Expr, Filter, LogicalPlan, Operator};
use datafusion::physical_expr::utils::collect_columns;
use datafusion::physical_plan::ExecutionPlan;
use datafusion::physical_plan::filter::FilterExec;
use shoal_arrow::walk::Walk;

/// The result of a window or an aggregate which tells whether a row is there. Its filter must be right above that.
pub const BARRIER_COLUMN: &str = "__presence";

/// Splits a stack of filters that has a barrier. Returns the terms that stay above it, and the plan with the others.
pub(crate) fn split_at_barrier(top: &Filter) -> Option<(Expr, LogicalPlan)> {
    let (mut filter, mut terms) = (top, Vec::<&Expr>::new());
    while let LogicalPlan::Filter(below) = filter.input.as_ref() {
        terms = [split_conjunction(&filter.predicate), terms].concat();
        filter = below;
    }
    // Only the lowest counts: a query reads the column too, as the `count(*)` of a group.
    if !filter.predicate.column_refs().iter().any(|column| column.name == BARRIER_COLUMN) {
        return None;
    }
    let (moved, kept): (Vec<Expr>, Vec<Expr>) = terms.into_iter().cloned().partition(only_compares);
    let (kept, barrier) = (conjunction(kept)?, LogicalPlan::Filter(filter.clone()));
    Some(match conjunction(moved) {
        Some(moved) => (kept, LogicalPlan::Filter(Filter::new(moved, Arc::new(barrier)))),
        None => (kept, barrier),
    })
}

pub(crate) fn is_barrier(plan: &Arc<dyn ExecutionPlan>) -> bool {
    plan.downcast_ref::<FilterExec>()
        .is_some_and(|filter| collect_columns(filter.predicate()).iter().any(|it| it.name() == BARRIER_COLUMN))
}

fn only_compares(term: &Expr) -> bool {
    use Operator as O;
    let is_safe = |part: &Expr| match part {
        Expr::BinaryExpr(it) => matches!(it.op, O::Eq | O::NotEq | O::Lt | O::LtEq | O::Gt | O::GtEq | O::And | O::Or),
        Expr::Column(_) | Expr::Literal(..) | Expr::InList(_) | Expr::IsNull(_) | Expr::IsNotNull(_) => true,
        _ => false,
    };
    matches!(term.exists(|part| Ok(!is_safe(part))), Ok(false))
}
