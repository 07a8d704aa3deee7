//! Rewrites a finished physical plan before it is cut into stages or run.

use std::sync::Arc;

use datafusion::common::Result as DfResult;
use datafusion::common::tree_node::{Transformed, TransformedResult};
use datafusion::physical_plan::coalesce_partitions::CoalescePartitionsExec;
use datafusion::physical_plan::execution_plan::replace_children_if_necessary;
use datafusion::physical_plan::joins::{HashJoinExec, NestedLoopJoinExec, PartitionMode};
use datafusion::physical_plan::limit::LocalLimitExec;
use datafusion::physical_plan::sorts::sort::SortExec;
use datafusion::physical_plan::sorts::sort_preserving_merge::SortPreservingMergeExec;
use datafusion::physical_plan::{ExecutionPlan, ExecutionPlanProperties};
use shoal_arrow::walk::Walk;
use shoal_exec::operators::{OrderedCoalesceExec, may_broadcast, with_rollups};

use super::group_top;

/// A sort with a limit keeps at most this many rows in memory.
const TOP_ROWS_MAX: usize = 100_000;

/// Coalesces a join's probe side if its tasks would otherwise need each other's matches.
///
/// ```text
/// before                      after
/// NestedLoopJoinExec: Left    NestedLoopJoinExec: Left
///   build                       build
///   probe: 8 partitions         CoalescePartitionsExec
///                                 probe: 8 partitions
/// ```
pub(super) fn coalesce_probe_side(plan: Arc<dyn ExecutionPlan>) -> DfResult<Arc<dyn ExecutionPlan>> {
    plan.transform_up(|node| {
        let shared = if let Some(join) = node.downcast_ref::<HashJoinExec>() {
            *join.partition_mode() == PartitionMode::CollectLeft
                && (join.null_aware || !may_broadcast(*join.join_type()))
        } else if let Some(join) = node.downcast_ref::<NestedLoopJoinExec>() {
            !may_broadcast(*join.join_type())
        } else {
            false
        };
        let children: Vec<_> = node.children().into_iter().cloned().collect();
        let [build, probe] = &children[..] else { return Ok(Transformed::no(node)) };
        if !shared || probe.output_partitioning().partition_count() == 1 {
            return Ok(Transformed::no(node));
        }
        let probe = Arc::new(CoalescePartitionsExec::new(Arc::clone(probe)));
        Ok(Transformed::yes(replace_children_if_necessary(node, vec![Arc::clone(build), probe])?))
    })
    .data()
}

/// Replaces a large top-k with a full sort and a limit, because a top-k never spills.
///
/// ```text
/// before                     after
/// SortExec: fetch=500000     LocalLimitExec: fetch=500000
///                              SortExec
/// ```
pub(super) fn spill_large_top_k(plan: Arc<dyn ExecutionPlan>) -> DfResult<Arc<dyn ExecutionPlan>> {
    plan.transform_up(|node| {
        let Some(sort) = node.downcast_ref::<SortExec>() else { return Ok(Transformed::no(node)) };
        match sort.fetch() {
            Some(fetch) if fetch > TOP_ROWS_MAX => {
                let sorted = Arc::new(sort.with_fetch(None));
                Ok(Transformed::yes(Arc::new(LocalLimitExec::new(sorted, fetch)) as Arc<dyn ExecutionPlan>))
            }
            _ => Ok(Transformed::no(node)),
        }
    })
    .data()
}

/// Makes the row order of a single-task plan deterministic. Partitions are concatenated in order, and the earlier
/// partition wins a tie in a merge.
///
/// ```text
/// before                     after
/// CoalescePartitionsExec     OrderedCoalesceExec
///   UnionExec                  UnionExec
/// ```
pub(crate) fn for_one_task(plan: Arc<dyn ExecutionPlan>) -> DfResult<Arc<dyn ExecutionPlan>> {
    let plan = spill_large_top_k(plan)?
        .transform_up(|node| {
            if let Some(coalesce) = node.downcast_ref::<CoalescePartitionsExec>() {
                let input = Arc::clone(coalesce.input());
                return Ok(Transformed::yes(
                    Arc::new(OrderedCoalesceExec::new(input, coalesce.fetch())) as Arc<dyn ExecutionPlan>
                ));
            }
            if let Some(merge) = node.downcast_ref::<SortPreservingMergeExec>() {
                let merge = SortPreservingMergeExec::new(merge.expr().clone(), Arc::clone(merge.input()))
                    .with_fetch(merge.fetch())
                    .with_round_robin_repartition(false);
                return Ok(Transformed::yes(Arc::new(merge) as Arc<dyn ExecutionPlan>));
            }
            Ok(Transformed::no(node))
        })
        .data()?;
    if plan.output_partitioning().partition_count() == 1 {
        return Ok(plan);
    }
    Ok(Arc::new(OrderedCoalesceExec::new(plan, None)))
}

/// Applies the last rules before a plan is cut.
pub(crate) fn finish_physical_plan(plan: Arc<dyn ExecutionPlan>) -> DfResult<Arc<dyn ExecutionPlan>> {
    coalesce_probe_side(plan).and_then(spill_large_top_k).and_then(group_top::with_group_tops).and_then(with_rollups)
}
