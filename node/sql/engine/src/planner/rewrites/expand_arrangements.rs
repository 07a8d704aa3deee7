//! Gives the arrangements of an optimized plan their operators. Each shuffle is one by ranges.

use std::sync::Arc;

use arrow::compute::SortOptions;
use datafusion::common::tree_node::{Transformed, TransformedResult, TreeNodeRecursion};
use datafusion::common::{DFSchema, Result as DfResult, SplitPoint, internal_datafusion_err};
use datafusion::execution::session_state::SessionState;
use datafusion::logical_expr::lit;
use datafusion::physical_expr::expressions::col;
use datafusion::physical_expr::{LexOrdering, Partitioning, PhysicalExpr, PhysicalSortExpr, RangePartitioning};
use datafusion::physical_plan::ExecutionPlan;
use datafusion::physical_plan::coalesce_partitions::CoalescePartitionsExec;
use datafusion::physical_plan::repartition::RepartitionExec;
use datafusion::physical_plan::sorts::sort::SortExec;
use shoal_arrow::error::planning_error;
use shoal_arrow::walk::Walk;
use shoal_optimizer::volatile::{ROW_BITS, row_position};

use super::split_points::sample_split_points;
use crate::operators::arrange::{ArrangeExec, Arrangement};
use crate::operators::partition_counts::partitions;
use crate::planner::context::PlanningContext;
use crate::planner::fallback::Fallback;

type Plan = Arc<dyn ExecutionPlan>;

/// Expands from the leaves up. It pauses at each arrangement by ranges, to sample its input.
pub(crate) async fn expand_for_stages(context: &PlanningContext<'_>, mut plan: Plan) -> Result<Plan, Fallback> {
    let mut sampled = None;
    loop {
        let mut unsampled = None;
        let expanded = plan.transform_up(|node| {
            let Some(ArrangeExec { arrangement, input, .. }) = unexpanded(&node) else {
                return Ok(Transformed::no(node));
            };
            if let (Arrangement::ByRange { keys, count: count @ 2.. }, None) = (arrangement, &sampled) {
                unsampled = Some((Arc::clone(input), ordering(input, keys)?, *count));
                return Ok(Transformed::new(node, false, TreeNodeRecursion::Stop));
            }
            operators(input, arrangement, sampled.take().unwrap_or_default(), &context.state).map(fixed)
        });
        plan = expanded.data().map_err(planning_error)?;
        let Some((input, keys, count)) = unsampled else { return Ok(plan) };
        sampled = Some(sample_split_points(context, input, &keys, count).await?);
    }
}

/// One task has no exchange, so each shuffle makes one partition.
pub(crate) fn expand_for_one_task(plan: Plan) -> DfResult<Plan> {
    plan.transform_up(|node| match unexpanded(&node) {
        Some(ArrangeExec { arrangement: Arrangement::Sorted { keys }, input, .. }) => sorted(input, keys).map(fixed),
        Some(ArrangeExec { input, .. }) => Ok(fixed(gathered(input))),
        None => Ok(Transformed::no(node)),
    })
    .data()
}

fn unexpanded(node: &Plan) -> Option<&ArrangeExec> {
    node.downcast_ref::<ArrangeExec>().filter(|exec| exec.arrangement != Arrangement::Fixed)
}

fn fixed(plan: Plan) -> Transformed<Plan> {
    Transformed::yes(ArrangeExec::over(plan, Arrangement::Fixed))
}

fn operators(
    input: &Plan,
    arrangement: &Arrangement,
    sampled: Vec<SplitPoint>,
    state: &SessionState,
) -> DfResult<Plan> {
    let (given, computed) = (partitions(input), |expr| state.create_physical_expr(expr, &DFSchema::empty()));
    match *arrangement {
        Arrangement::Coalesced { count } if count < given => {
            by_number(input, computed(row_position())?, (1..count).map(|at| (at * given / count) << ROW_BITS))
        }
        Arrangement::Fixed | Arrangement::Coalesced { .. } => Ok(Arc::clone(input)),
        Arrangement::ByNumber { ref column, count } => by_number(input, col(column, &input.schema())?, 1..count),
        Arrangement::RoundRobin { count } => {
            // This remainder is the row's number plus its partition's, so the partitions begin at different places.
            let turn = row_position() % lit((1_i64 << ROW_BITS) - 1);
            by_number(input, computed(turn % lit(count as i64))?, 1..count)
        }
        Arrangement::ByRange { ref keys, .. } => shuffled(input, ordering(input, keys)?, sampled),
        Arrangement::Sorted { ref keys } => sorted(input, keys),
    }
}

/// `firsts` has the least number of each partition after the first.
fn by_number(input: &Plan, number: Arc<dyn PhysicalExpr>, firsts: impl Iterator<Item = usize>) -> DfResult<Plan> {
    let points = firsts.map(|first| SplitPoint::new(vec![(first as i64).into()]));
    shuffled(input, [PhysicalSortExpr::new_default(number)].into(), points.collect())
}

fn shuffled(input: &Plan, keys: LexOrdering, points: Vec<SplitPoint>) -> DfResult<Plan> {
    if points.is_empty() {
        return Ok(gathered(input));
    }
    let ranges = Partitioning::Range(RangePartitioning::try_new(keys, points)?);
    Ok(Arc::new(RepartitionExec::try_new(Arc::clone(input), ranges)?))
}

fn gathered(input: &Plan) -> Plan {
    if partitions(input) > 1 { Arc::new(CoalescePartitionsExec::new(Arc::clone(input))) } else { Arc::clone(input) }
}

fn sorted(input: &Plan, keys: &[(String, SortOptions)]) -> DfResult<Plan> {
    Ok(Arc::new(SortExec::new(ordering(input, keys)?, Arc::clone(input)).with_preserve_partitioning(true)))
}

fn ordering(input: &Plan, keys: &[(String, SortOptions)]) -> DfResult<LexOrdering> {
    let keys = keys.iter().map(|(name, options)| Ok(PhysicalSortExpr::new(col(name, &input.schema())?, *options)));
    LexOrdering::new(keys.collect::<DfResult<Vec<_>>>()?).ok_or_else(|| internal_datafusion_err!("an order has no key"))
}
