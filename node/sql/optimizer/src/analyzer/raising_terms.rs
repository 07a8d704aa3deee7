//! Moves the terms that call `error` out of a filter or an inner join, into a filter of their own above it.
//!
//! ```text
//! before                                     after
//! Join: a.k = b.k AND (a.ok OR error(…))     Filter: a.ok OR error(…)
//!                                              Join: a.k = b.k
//! ```
//!
//! Otherwise such a term would move into one side of the join, or below the join that a subquery becomes. There it
//! would see rows that have no partner.

use std::sync::Arc;

use datafusion::common::Result as DfResult;
use datafusion::common::tree_node::{Transformed, TransformedResult};
use datafusion::logical_expr::utils::{conjunction, split_conjunction_owned};
use datafusion::logical_expr::{Expr, Filter, JoinType, LogicalPlan};
use shoal_arrow::walk::WalkPlan;
use shoal_functions::raises_error;

pub(super) fn analyze(plan: LogicalPlan) -> DfResult<LogicalPlan> {
    plan.dyn_transform_up_with_subqueries(|node| {
        let (raising, below) = match node {
            LogicalPlan::Join(mut join)
                if join.join_type == JoinType::Inner && join.filter.iter().any(raises_error) =>
            {
                let (raising, others) = split(join.filter.take().unwrap_or_default());
                join.filter = others;
                (raising, Arc::new(LogicalPlan::Join(join)))
            }
            LogicalPlan::Filter(filter) if raises_error(&filter.predicate) => match split(filter.predicate) {
                (raising, Some(others)) => (raising, Arc::new(LogicalPlan::Filter(Filter::new(others, filter.input)))),
                (raising, None) => (raising, filter.input),
            },
            other => return Ok(Transformed::no(other)),
        };
        Ok(Transformed::yes(LogicalPlan::Filter(Filter::new(raising, below))))
    })
    .data()
}

/// Returns the terms that call `error`, and the others.
fn split(condition: Expr) -> (Expr, Option<Expr>) {
    let (raising, others): (Vec<_>, Vec<_>) = split_conjunction_owned(condition).into_iter().partition(raises_error);
    (conjunction(raising).unwrap_or_default(), conjunction(others))
}
