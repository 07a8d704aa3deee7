//! Drops rows early where a query keeps only the first ranks of each group.
//!
//! ```text
//! before                            after
//! FilterExec: rank <= 2             FilterExec: rank <= 2
//!   BoundedWindowAggExec: rank        BoundedWindowAggExec: rank
//!     SortExec: [k, x]                  SortExec: [k, x]
//!       RepartitionExec: Hash(k)          GroupTopExec: 2 of each k by x
//!         scan                              RepartitionExec: Hash(k)
//!                                             GroupTopExec: 2 of each k by x
//!                                               scan
//! ```

use std::sync::Arc;

use datafusion::common::Result as DfResult;
use datafusion::common::tree_node::{Transformed, TransformedResult};
use datafusion::logical_expr::Operator;
use datafusion::physical_expr::expressions::{BinaryExpr, CastExpr, Column};
use datafusion::physical_expr::{PhysicalExpr, split_conjunction};
use datafusion::physical_expr_common::physical_expr::is_volatile;
use datafusion::physical_plan::ExecutionPlan;
use datafusion::physical_plan::execution_plan::replace_children_if_necessary;
use datafusion::physical_plan::filter::FilterExec;
use datafusion::physical_plan::projection::ProjectionExec;
use datafusion::physical_plan::repartition::RepartitionExec;
use datafusion::physical_plan::sorts::sort::SortExec;
use datafusion::physical_plan::sorts::sort_preserving_merge::SortPreservingMergeExec;
use shoal_arrow::walk::Walk;
use shoal_exec::operators::{GroupTop, GroupTopExec};

use crate::operators::windows::{builtin_function, integer, sorted_window};

type Plan = Arc<dyn ExecutionPlan>;

pub(super) fn with_group_tops(plan: Plan) -> DfResult<Plan> {
    plan.transform_up(|node| {
        let Some(filter) = node.downcast_ref::<FilterExec>() else { return Ok(Transformed::no(node)) };
        let mut bounds = split_conjunction(filter.predicate()).into_iter().filter_map(upper_bound);
        match bounds.find_map(|(column, ranks)| below_window(filter.input(), column, ranks)) {
            Some(input) => replace_children_if_necessary(node, vec![input]).map(Transformed::yes),
            None => Ok(Transformed::no(node)),
        }
    })
    .data()
}

/// Returns the column of a condition like `column <= 2`, and the greatest value that passes.
fn upper_bound(condition: &Arc<dyn PhysicalExpr>) -> Option<(usize, usize)> {
    let comparison = condition.downcast_ref::<BinaryExpr>()?;
    let (column, op, bound) = match integer(comparison.right()) {
        Some(bound) => (comparison.left(), *comparison.op(), bound),
        None => (comparison.right(), comparison.op().swap()?, integer(comparison.left())?),
    };
    let greatest = match op {
        Operator::Eq | Operator::LtEq => bound,
        Operator::Lt => bound.checked_sub(1)?,
        _ => return None,
    };
    Some((integer_column(column)?, greatest.try_into().ok()?))
}

/// Looks through casts to integers, which keep a rank as it is or fail.
fn integer_column(expr: &Arc<dyn PhysicalExpr>) -> Option<usize> {
    match expr.downcast_ref::<CastExpr>() {
        Some(cast) => integer_column(Some(cast).filter(|cast| cast.cast_type().is_integer())?.expr()),
        None => expr.downcast_ref().map(Column::index),
    }
}

/// Rewrites a plan of which only the rows with at most `ranks` in `column` are needed.
fn below_window(plan: &Plan, column: usize, ranks: usize) -> Option<Plan> {
    if let Some(projection) = plan.downcast_ref::<ProjectionExec>() {
        let column = integer_column(&projection.expr().get(column)?.expr)?;
        return with_input(plan, below_window(projection.input(), column, ranks)?);
    }
    let (calls, input) = sorted_window(plan.as_ref())?;
    let ranking = calls.get(column.checked_sub(input.schema().fields().len())?)?;
    // Ranks depend on earlier rows alone. Other functions may need the rows that would be dropped.
    let are_ranks = calls.iter().all(|call| {
        let name = builtin_function(call.as_ref()).map(|(function, _)| function.plain.name());
        matches!(name, Some("row_number" | "rank" | "dense_rank"))
            && (call.partition_by(), call.order_by()) == (ranking.partition_by(), ranking.order_by())
    });
    let groups = ranking.partition_by().to_vec();
    let order = ranking.order_by().iter().find(|key| !groups.contains(&key.expr))?.clone();
    if !are_ranks || groups.iter().chain([&order.expr]).any(is_volatile) {
        return None;
    }
    let is_dense = builtin_function(ranking.as_ref())?.0.plain.name() == "dense_rank";
    with_input(plan, below_sort(input, &GroupTop { groups, order, ranks, is_dense })?)
}

fn below_sort(plan: &Plan, top: &GroupTop) -> Option<Plan> {
    if let Some(merge) = plan.downcast_ref::<SortPreservingMergeExec>().filter(|merge| merge.fetch().is_none()) {
        return with_input(plan, below_sort(merge.input(), top)?);
    }
    let filtered = |input: Plan| Some(Arc::new(GroupTopExec::over(input, top.clone())?) as Plan);
    let input = plan.downcast_ref::<SortExec>().filter(|sort| sort.fetch().is_none())?.input();
    let input = match input.downcast_ref::<RepartitionExec>() {
        Some(shuffle) => with_input(input, filtered(Arc::clone(shuffle.input()))?)?,
        None => Arc::clone(input),
    };
    with_input(plan, filtered(input)?)
}

fn with_input(plan: &Plan, input: Plan) -> Option<Plan> {
    replace_children_if_necessary(Arc::clone(plan), vec![input]).ok()
}
