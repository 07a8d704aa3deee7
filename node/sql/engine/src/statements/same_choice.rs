//! Tells whether two plans of one query choose the same rows.
//!
//! They may see rows in different orders. So a choice among rows that tie must show nothing but the keys that tie:
//!
//! ```text
//! same:     SELECT id FROM t QUALIFY row_number() OVER (PARTITION BY id ORDER BY changed) = 1
//! differs:  SELECT id FROM t QUALIFY row_number() OVER (PARTITION BY email ORDER BY changed) = 1
//! ```

use std::collections::HashSet;

use datafusion::common::Column;
use datafusion::common::tree_node::TreeNodeRecursion;
use datafusion::logical_expr::expr::WindowFunction;
use datafusion::logical_expr::{Distinct, Expr, LogicalPlan, WindowFrameUnits};
use shoal_arrow::walk::{Walk, WalkPlan};

/// The functions that pick a row by its place.
const PICKERS: [&str; 15] = [
    "row_number",
    "ntile",
    "lag",
    "lead",
    "first_value",
    "last_value",
    "nth_value",
    "any_value",
    "spark_first",
    "spark_last",
    "spark_last_by",
    "spark_top_by",
    "spark_collect_list",
    "spark_list_with_nulls",
    "spark_listagg",
];

/// Whether an optimized plan draws no random values, and does not depend on the order of ties.
pub(super) fn chooses_same_rows(plan: &LogicalPlan) -> bool {
    is_same(plan, plan.schema().columns().into_iter().collect(), false)
}

/// `shown` are the columns of the node that matter above it. `is_cut` if a LIMIT takes some of its rows.
fn is_same(node: &LogicalPlan, mut shown: HashSet<Column>, is_cut: bool) -> bool {
    let exprs = node.expressions();
    let stop_at_chance = |subquery: &LogicalPlan| {
        Ok(if chooses_same_rows(subquery) { TreeNodeRecursion::Continue } else { TreeNodeRecursion::Stop })
    };
    if exprs.iter().any(Expr::is_volatile)
        || node.dyn_apply_subqueries(stop_at_chance).ok() != Some(TreeNodeRecursion::Continue)
    {
        return false;
    }
    let read = || exprs.iter().flat_map(Expr::column_refs).cloned();
    match node {
        LogicalPlan::Projection(projection) => is_same(&projection.input, read().collect(), is_cut),
        LogicalPlan::SubqueryAlias(alias) => {
            let columns = node.schema().columns().into_iter().zip(alias.input.schema().columns());
            let shown = columns.filter(|(outer, _)| shown.contains(outer)).map(|(_, inner)| inner).collect();
            is_same(&alias.input, shown, is_cut)
        }
        LogicalPlan::Limit(limit) => is_same(&limit.input, shown, true),
        LogicalPlan::Sort(sort) => {
            let is_clear = !is_cut && sort.fetch.is_none() || shows_only(&shown, &sort.input, exprs.iter());
            is_clear && is_same(&sort.input, shown.into_iter().chain(read()).collect(), false)
        }
        _ if is_cut => false,
        LogicalPlan::Filter(filter) => is_same(&filter.input, shown.into_iter().chain(read()).collect(), false),
        LogicalPlan::Window(window) => {
            let is_ambiguous = |part: &Expr| match part {
                Expr::WindowFunction(call) if picks(call) => {
                    let keys = call.params.partition_by.iter().chain(call.params.order_by.iter().map(|key| &key.expr));
                    let arguments = call.params.args.iter().flat_map(Expr::column_refs).cloned();
                    Ok(!shows_only(&shown.iter().cloned().chain(arguments).collect(), &window.input, keys))
                }
                _ => Ok(false),
            };
            let is_clear = exprs.iter().all(|expr| expr.exists(is_ambiguous).is_ok_and(|found| !found));
            shown.extend(read());
            is_clear && is_same(&window.input, shown, false)
        }
        LogicalPlan::Distinct(Distinct::On(_)) => false,
        _ => {
            let is_picker =
                |part: &Expr| Ok(matches!(part, Expr::AggregateFunction(call) if PICKERS.contains(&call.func.name())));
            exprs.iter().all(|expr| expr.exists(is_picker).is_ok_and(|found| !found))
                && node.inputs().into_iter().all(chooses_same_rows)
        }
    }
}

fn picks(call: &WindowFunction) -> bool {
    let frame = &call.params.window_frame;
    let is_whole = frame.start_bound.is_unbounded() && frame.end_bound.is_unbounded();
    PICKERS.contains(&call.fun.name()) || frame.units == WindowFrameUnits::Rows && !is_whole
}

/// Whether each shown column of the input is one of the keys.
fn shows_only<'a>(shown: &HashSet<Column>, input: &LogicalPlan, keys: impl Iterator<Item = &'a Expr>) -> bool {
    let keys: Vec<&Column> = keys.filter_map(Expr::try_as_col).collect();
    shown.iter().all(|column| keys.contains(&column) || !input.schema().has_column(column))
}
