//! The loop over all expressions of a logical plan, shared by the rules that rewrite them.

use datafusion::common::tree_node::{Transformed, TransformedResult};
use datafusion::common::{DFSchema, Result as DfResult};
use datafusion::logical_expr::expr_rewriter::NamePreserver;
use datafusion::logical_expr::{Expr, LogicalPlan};
use shoal_arrow::walk::{Walk, WalkPlan};

type Rewrite = fn(Expr, &DFSchema) -> DfResult<Transformed<Expr>>;

/// Applies `rewrite` to each expression, bottom up and in subqueries too. Columns keep their names.
///
/// `rewrite` also gets the columns of the inputs of the node that holds the expression.
pub fn rewrite_expressions(plan: LogicalPlan, rewrite: Rewrite) -> DfResult<LogicalPlan> {
    plan.dyn_transform_up_with_subqueries(|node| rewrite_node(node, rewrite)).data()
}

/// Applies `rewrite` to the expressions of one node.
pub(super) fn rewrite_node(
    node: LogicalPlan,
    rewrite: impl Fn(Expr, &DFSchema) -> DfResult<Transformed<Expr>>,
) -> DfResult<Transformed<LogicalPlan>> {
    let mut inputs = DFSchema::empty();
    node.inputs().into_iter().for_each(|input| inputs.merge(input.schema()));
    let names = NamePreserver::new(&node);
    let named = |expr: Expr| {
        let name = names.save(&expr);
        Ok(expr.transform_up(|expr| rewrite(expr, &inputs))?.update_data(|expr| name.restore(expr)))
    };
    // The members of a grouping set are the columns. Under an alias it would be no grouping set.
    node.dyn_map_expressions(
        |expr| if matches!(expr, Expr::GroupingSet(_)) { expr.map_children(named) } else { named(expr) },
    )
}
