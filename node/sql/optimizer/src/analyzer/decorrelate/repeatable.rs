//! Tells whether a plan may run twice. The rows of one that may not must be shared.
//!
//! The optimizer treats two copies of a plan differently, so their rows may come in different orders. `LIMIT`, the
//! order of ties and sums of floats then differ, as `random()` always does.

use datafusion::common::tree_node::TreeNodeRecursion;
use datafusion::common::{DFSchema, Result as DfResult};
use datafusion::logical_expr::{Distinct, Expr, ExprSchemable, LogicalPlan, WindowFrameUnits};
use shoal_arrow::walk::{Walk, WalkPlan};

/// A larger plan is not copied. Else each of a chain of subqueries would double the plan.
const NODES_MAX: usize = 200;

/// Whether every run of a plan gives the same rows, however it is optimized.
pub(super) fn is_repeatable(plan: &LogicalPlan) -> DfResult<bool> {
    let mut nodes = 0;
    let differs = any_node(plan, |node| {
        nodes += 1;
        Ok(nodes > NODES_MAX || draws_random_values(node) || depends_on_order(node)?)
    });
    Ok(!differs?)
}

/// Whether two runs may differ even if they are optimized alike.
pub(super) fn is_volatile(plan: &LogicalPlan) -> DfResult<bool> {
    any_node(plan, |node| Ok(draws_random_values(node)))
}

fn any_node(plan: &LogicalPlan, mut test: impl FnMut(&LogicalPlan) -> DfResult<bool>) -> DfResult<bool> {
    let mut found = false;
    plan.dyn_apply_with_subqueries(|node| {
        found = found || test(node)?;
        Ok(if found { TreeNodeRecursion::Stop } else { TreeNodeRecursion::Continue })
    })?;
    Ok(found)
}

fn draws_random_values(node: &LogicalPlan) -> bool {
    node.expressions().iter().any(Expr::is_volatile)
}

fn depends_on_order(node: &LogicalPlan) -> DfResult<bool> {
    let (calls, input) = match node {
        LogicalPlan::Aggregate(aggregate) => (&aggregate.aggr_expr, aggregate.input.schema()),
        LogicalPlan::Window(window) => (&window.window_expr, window.input.schema()),
        LogicalPlan::Sort(sort) => return Ok(sort.fetch.is_some()),
        LogicalPlan::Limit(_) | LogicalPlan::Distinct(Distinct::On(_)) | LogicalPlan::RecursiveQuery(_) => {
            return Ok(true);
        }
        _ => return Ok(false),
    };
    for call in calls {
        if call.exists(|expr| Ok(!ignores_order(expr, input)))? {
            return Ok(true);
        }
    }
    Ok(false)
}

fn ignores_order(call: &Expr, input: &DFSchema) -> bool {
    let (name, arguments, counts_rows) = match call {
        Expr::AggregateFunction(call) => (call.func.name(), &call.params.args, false),
        Expr::WindowFunction(call) => {
            let frame = &call.params.window_frame;
            let is_whole = frame.start_bound.is_unbounded() && frame.end_bound.is_unbounded();
            (call.fun.name(), &call.params.args, frame.units == WindowFrameUnits::Rows && !is_whole)
        }
        _ => return true,
    };
    let is_exact = |value: &Expr| value.get_type(input).is_ok_and(|of| of.is_integer() || of.is_decimal());
    match name {
        "rank" | "dense_rank" | "percent_rank" | "cume_dist" | "grouping" => true,
        "count" | "min" | "max" | "bool_and" | "bool_or" => !counts_rows,
        "sum" | "avg" => !counts_rows && arguments.iter().all(is_exact),
        _ => false,
    }
}
