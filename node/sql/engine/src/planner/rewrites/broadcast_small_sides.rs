//! Broadcasts one side of a shuffled join where it is known to be small, so that the large side stays where it is.
//!
//! A table's footers bound the rows of a plain scan. Any other side is counted by a job, if that costs little beside
//! the shuffle that it may save.
//!
//! ```text
//! before                          after
//! HashJoinExec: Partitioned       HashJoinExec: CollectLeft
//!   RepartitionExec: Hash(k)        CoalescePartitionsExec
//!     small                           small
//!   RepartitionExec: Hash(k)        large
//!     large
//! ```

use std::sync::Arc;

use arrow::array::AsArray;
use arrow::datatypes::{Int64Type, Schema};
use datafusion::common::tree_node::{Transformed, TransformedResult};
use datafusion::common::{Result as DfResult, Statistics};
use datafusion::functions_aggregate::count::count_udaf;
use datafusion::physical_expr::Partitioning;
use datafusion::physical_expr::aggregate::AggregateExprBuilder;
use datafusion::physical_expr::expressions::lit;
use datafusion::physical_plan::aggregates::{AggregateExec, AggregateMode, PhysicalGroupBy};
use datafusion::physical_plan::coalesce_partitions::CoalescePartitionsExec;
use datafusion::physical_plan::joins::{HashJoinExec, PartitionMode};
use datafusion::physical_plan::limit::LocalLimitExec;
use datafusion::physical_plan::repartition::RepartitionExec;
use datafusion::physical_plan::sorts::sort_preserving_merge::SortPreservingMergeExec;
use datafusion::physical_plan::union::UnionExec;
use datafusion::physical_plan::{ExecutionPlan, ExecutionPlanProperties, StatisticsArgs, StatisticsContext};
use shoal_arrow::answer_reader::read_frames;
use shoal_arrow::error::planning_error;
use shoal_arrow::walk::Walk;
use shoal_exec::operators::may_broadcast;

use super::physical_rules::finish_physical_plan;
use crate::operators::partition_counts::partitions;
use crate::planner::context::PlanningContext;
use crate::planner::fallback::Fallback;
use crate::planner::stages::assign_partitions::file_ranges;
use crate::planner::stages::balancing::{draws_random_values, has_programs, takes_any_division};

/// A side is broadcast if its hash table takes at most this many bytes, and this share of a task's memory.
const TABLE_BYTES_MAX: u64 = 96 << 20;
const TABLE_SHARE: u64 = 6;

/// The assumed bytes of a row's entry in a hash table, and of a value whose type has no fixed size.
const ENTRY_BYTES: usize = 16;
const VALUE_BYTES: usize = 32;

/// The other side must have this many times the rows, since several peers build the hash table.
const ROWS_RATIO_MIN: usize = 4;

/// A side is counted if the other reads this many times its bytes, and fills this many partitions of a shuffle.
const COUNTED_RATIO_MIN: u64 = 8;
const COUNTED_PARTITIONS_MIN: u64 = 16;

type Plan = Arc<dyn ExecutionPlan>;

/// Tells whether the left side of a join is the one to broadcast.
type SideChoice = fn(&HashJoinExec) -> bool;

/// A shuffled join that may be a broadcast join instead. The sides are without their repartitions.
struct BroadcastCandidate {
    join: Plan,
    small: Plan,
    large: Plan,
    is_small_left: bool,
}

/// Turns shuffled joins with a small side into broadcast joins.
pub(crate) async fn broadcast_small_sides(context: &PlanningContext<'_>, plan: Plan) -> Result<Plan, Fallback> {
    let (mut candidates, mut chosen) = (Vec::new(), Vec::new());
    find_candidates(&plan, true, has_fewer_bytes_left, &mut candidates);
    for candidate in candidates {
        if candidate.is_small(context).await? {
            chosen.push(candidate);
        }
    }
    Ok(broadcast_all(plan, &chosen).map_err(planning_error)?)
}

/// Broadcasts the aggregated side of a plan's one join, unless an operator above needs the join's partitions.
pub(super) fn broadcast_grouped_side(plan: Plan) -> DfResult<Plan> {
    let is_left_grouped = |join: &HashJoinExec| join.left().exists(|it| Ok(it.is::<AggregateExec>())).unwrap_or(false);
    let mut candidates = Vec::new();
    find_candidates(&plan, true, is_left_grouped, &mut candidates);
    broadcast_all(plan, &candidates)
}

/// Returns how many rows of a schema may be broadcast.
pub(super) fn broadcast_rows_max(context: &PlanningContext<'_>, schema: &Schema) -> usize {
    table_bytes_max(context) / (ENTRY_BYTES + row_width(schema))
}

/// Returns the assumed bytes of a row.
pub(super) fn row_width(schema: &Schema) -> usize {
    schema.fields().iter().map(|field| field.data_type().primitive_width().unwrap_or(VALUE_BYTES)).sum()
}

fn table_bytes_max(context: &PlanningContext<'_>) -> usize {
    TABLE_BYTES_MAX.min(context.task_memory_bytes / TABLE_SHARE) as usize
}

fn has_fewer_bytes_left(join: &HashJoinExec) -> bool {
    scanned_bytes(join.left()) <= scanned_bytes(join.right())
}

fn broadcast_all(plan: Plan, chosen: &[BroadcastCandidate]) -> DfResult<Plan> {
    if chosen.is_empty() {
        return Ok(plan);
    }
    let plan = plan.transform_down(|node| match chosen.iter().find(|chosen| Arc::ptr_eq(&chosen.join, &node)) {
        Some(chosen) => chosen.broadcast().map(Transformed::yes),
        None => Ok(Transformed::no(node)),
    });
    plan.data()
}

/// Collects the candidates below a node. `is_free` says that nothing above relies on how its rows are partitioned.
fn find_candidates(node: &Plan, is_free: bool, prefers_left: SideChoice, candidates: &mut Vec<BroadcastCandidate>) {
    if is_free {
        candidates.extend(BroadcastCandidate::of(node, prefers_left));
    }
    let ends_stage =
        node.is::<RepartitionExec>() || node.is::<CoalescePartitionsExec>() || node.is::<SortPreservingMergeExec>();
    for (at, child) in node.children().into_iter().enumerate() {
        let is_passed_on = node.is::<UnionExec>() || takes_any_division(node.as_ref(), at);
        find_candidates(child, ends_stage || (is_free && is_passed_on), prefers_left, candidates);
    }
}

impl BroadcastCandidate {
    fn of(node: &Plan, prefers_left: SideChoice) -> Option<Self> {
        let join = node.downcast_ref::<HashJoinExec>()?;
        if *join.partition_mode() != PartitionMode::Partitioned || join.null_aware || node.output_ordering().is_some() {
            return None;
        }
        let (left, right) = (join.left(), join.right());
        let is_small_left =
            may_broadcast(*join.join_type()) && (prefers_left(join) || !may_broadcast(join.join_type().swap()));
        let (small, large) = if is_small_left { (left, right) } else { (right, left) };
        let (small, large) = (shuffled_rows(small).unwrap_or(small), shuffled_rows(large)?);
        let is_possible = (is_small_left || may_broadcast(join.join_type().swap()))
            && partitions(large) > 1
            && large.output_ordering().is_none();
        is_possible.then(|| Self {
            join: Arc::clone(node),
            small: Arc::clone(small),
            large: Arc::clone(large),
            is_small_left,
        })
    }

    async fn is_small(&self, context: &PlanningContext<'_>) -> Result<bool, Fallback> {
        let (bytes_max, rows_max) = (table_bytes_max(context), broadcast_rows_max(context, &self.small.schema()));
        if let Some(table) = scanned_table(&self.small).and_then(statistics)
            && let Some(&rows) = table.num_rows.get_value()
            && rows <= rows_max
            && table.total_byte_size.get_value().is_none_or(|bytes| *bytes <= bytes_max)
        {
            let large = statistics(&self.large).and_then(|large| large.num_rows.get_value().copied());
            return Ok(large.is_some_and(|large| large / ROWS_RATIO_MIN >= rows));
        }
        let (large_bytes, partition_bytes) = (scanned_bytes(&self.large), context.planner.config.shuffle_bytes_target);
        if large_bytes / COUNTED_PARTITIONS_MIN < partition_bytes
            || large_bytes / COUNTED_RATIO_MIN < scanned_bytes(&self.small)
            || has_programs(&self.small)
            || draws_random_values(&self.small)
        {
            return Ok(false);
        }
        match count_rows(context, &self.small, rows_max + 1).await {
            Err(Fallback::SingleTask(_)) => Ok(false),
            rows => Ok(rows? <= rows_max),
        }
    }

    fn broadcast(&self) -> DfResult<Plan> {
        let Some(join) = self.join.downcast_ref::<HashJoinExec>() else { return Ok(Arc::clone(&self.join)) };
        let (mut small, large) = (Arc::clone(&self.small), Arc::clone(&self.large));
        if partitions(&small) > 1 {
            small = Arc::new(CoalescePartitionsExec::new(small));
        }
        let sides = if self.is_small_left { vec![small, large] } else { vec![large, small] };
        let join = join.builder().reset_state().with_partition_mode(PartitionMode::CollectLeft);
        let join = join.with_new_children(sides)?.recompute_properties().build()?;
        if self.is_small_left { Ok(Arc::new(join)) } else { join.swap_inputs(PartitionMode::CollectLeft) }
    }
}

/// Returns the input of a hash repartition whose order does not matter.
fn shuffled_rows(side: &Plan) -> Option<&Plan> {
    let repartition = side.downcast_ref::<RepartitionExec>()?;
    let is_plain = matches!(repartition.partitioning(), Partitioning::Hash(..)) && side.output_ordering().is_none();
    is_plain.then(|| repartition.input())
}

/// Returns the scan below filters and projections, if a side is no more than that.
fn scanned_table(side: &Plan) -> Option<&Plan> {
    match side.children()[..] {
        [] => Some(side),
        [input] if ["CooperativeExec", "FilterExec", "ProjectionExec"].contains(&side.name()) => scanned_table(input),
        _ => None,
    }
}

pub(super) fn scanned_bytes(plan: &Plan) -> u64 {
    let own: u64 = file_ranges(plan.as_ref()).iter().flatten().map(|range| range.end - range.start).sum();
    own + plan.children().into_iter().map(scanned_bytes).sum::<u64>()
}

fn statistics(plan: &Plan) -> Option<Arc<Statistics>> {
    StatisticsContext::new().compute(plan.as_ref(), &StatisticsArgs::new()).ok()
}

/// Counts a plan's rows in a job. Each partition stops at `limit`.
async fn count_rows(context: &PlanningContext<'_>, rows: &Plan, limit: usize) -> Result<usize, Fallback> {
    let counts = || -> DfResult<Plan> {
        let count =
            AggregateExprBuilder::new(count_udaf(), vec![lit(1)]).schema(rows.schema()).alias("rows").build()?;
        let (first, all) = (Arc::new(LocalLimitExec::new(Arc::clone(rows), limit)), PhysicalGroupBy::default());
        let counts = vec![Arc::new(count)];
        let counts = AggregateExec::try_new(AggregateMode::Partial, all, counts, vec![None], first, rows.schema())?;
        finish_physical_plan(Arc::new(counts))
    };
    let job = context.cut_into_job(counts().map_err(planning_error)?, true)?.job;
    let (_, batches) = read_frames(context.planning.evaluate(job).await?)?;
    let counts = batches.iter().filter_map(|batch| batch.columns().first()?.as_primitive_opt::<Int64Type>());
    let total = counts.flatten().flatten().fold(0, i64::saturating_add);
    tracing::debug!(rows = total, "a side of a join is counted");
    Ok(usize::try_from(total).unwrap_or(usize::MAX))
}
