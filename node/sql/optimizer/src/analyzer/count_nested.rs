//! Counts distinct structs and lists by a flat key.
//!
//! ```text
//! before:  count(DISTINCT (a, b))
//! after:   count(DISTINCT __flat_key((a, b)))
//! ```
//!
//! DataFusion keeps each such value as a slice of its batch, and then copies the batch's buffers for each of them.

use datafusion::common::Result as DfResult;
use datafusion::common::tree_node::Transformed;
use datafusion::logical_expr::{Expr, ExprSchemable, LogicalPlan};
use shoal_functions::{flat_key, has_flat_key};

use super::rewrite_expressions::rewrite_node;

/// Rewrites a node of an optimized plan, whose floats are normalized.
pub(super) fn flatten_counted(node: LogicalPlan) -> DfResult<Transformed<LogicalPlan>> {
    if !matches!(node, LogicalPlan::Aggregate(_)) {
        return Ok(Transformed::no(node));
    }
    rewrite_node(node, |mut expr, inputs| {
        if let Expr::AggregateFunction(call) = &mut expr
            && call.params.distinct
            && call.func.name() == "count"
            && let [value] = &mut call.params.args[..]
            && value.get_type(inputs).is_ok_and(|of| has_flat_key(&of))
        {
            *value = flat_key().call(vec![std::mem::take(value).unalias()]);
            return Ok(Transformed::yes(expr));
        }
        Ok(Transformed::no(expr))
    })
}
