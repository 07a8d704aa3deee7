//! Partitions a large sort by key ranges, so that no final merge is needed.
//!
//! Each task sorts one range, and the answer is the ranges in order. A sampling job finds the split points.
//!
//! ```text
//! before                          after
//! SortPreservingMergeExec: [k]    SortExec: [k]
//!   SortExec: [k]                   RepartitionExec: Range(k)
//!     scan                            scan
//! ```
//!
//! A window without partitions gets its rows sorted in the same way. Its merge stays in the plan, and becomes a reader
//! of one range after the other.

use std::sync::Arc;

use arrow::array::RecordBatch;
use arrow::compute::{cast, concat_batches};
use arrow::datatypes::DataType;
use arrow::row::{RowConverter, SortField};
use datafusion::common::config::ConfigOptions;
use datafusion::common::tree_node::{Transformed, TreeNodeRecursion};
use datafusion::common::{Result as DfResult, ScalarValue, SplitPoint};
use datafusion::functions::unicode::left;
use datafusion::physical_expr::expressions::lit;
use datafusion::physical_expr::{LexOrdering, Partitioning, RangePartitioning, ScalarFunctionExpr};
use datafusion::physical_plan::execution_plan::replace_children_if_necessary;
use datafusion::physical_plan::limit::LocalLimitExec;
use datafusion::physical_plan::projection::{ProjectionExec, ProjectionExpr};
use datafusion::physical_plan::repartition::RepartitionExec;
use datafusion::physical_plan::sorts::sort::SortExec;
use datafusion::physical_plan::sorts::sort_preserving_merge::SortPreservingMergeExec;
use datafusion::physical_plan::{
    ExecutionPlan, ExecutionPlanProperties, StatisticsArgs, StatisticsContext, displayable,
};
use shoal_arrow::answer_reader::read_frames;
use shoal_arrow::error::planning_error;
use shoal_arrow::walk::Walk;
use shoal_exec::exchange::VIEW_BYTES;
use shoal_exec::operators::SORTED_ROW_BYTES;
use shoal_types::Result;

use crate::operators::partition_counts::partitions;
use crate::operators::windows::sorted_window;
use crate::planner::context::PlanningContext;
use crate::planner::fallback::Fallback;

/// With fewer sorted partitions than this, one task merges them.
const PARTITIONS_MIN: usize = 8;

/// A sort has at most this many ranges.
const RANGES_MAX: usize = 512;

/// The share of a task's memory that a range should take. A sort may use half,
/// and ranges are uneven.
const RANGE_PERCENT: u64 = 44;

/// Smaller ranges cost more to exchange than to spill.
const RANGE_BYTES_MIN: u64 = 8 << 20;

/// With fewer ranges than this, as when a key has few values, a merge is as good.
const RANGES_MIN: usize = 4;

/// The sample takes up to this many rows of each partition. It takes the first ones, so that little is read twice.
const SAMPLED_ROWS_MAX: usize = 1_000;

/// The sample has at most this many bytes: half of what a job may return to the planner.
const SAMPLE_BYTES_MAX: usize = 8 << 20;

/// The sample keeps this many characters of a text. The beginning of a key is as good a split point as the key.
const SAMPLED_CHARS_MAX: usize = 100;

/// Nodes below a sort that are cheap to run for a sample.
const CHEAP: [&str; 7] = [
    "CoalesceBatchesExec",
    "CooperativeExec",
    "DataSourceExec",
    "DeltaScanExec",
    "FilterExec",
    "ProjectionExec",
    "RecordScanExec",
];

/// Partitions the plan's final sort by range; `None` if that does not pay. The new plan's partitions, concatenated,
/// are the sorted answer.
pub(crate) async fn plan_range_sort(
    context: &PlanningContext<'_>,
    plan: &Arc<dyn ExecutionPlan>,
    task_memory_bytes: u64,
) -> Result<Option<Arc<dyn ExecutionPlan>>, Fallback> {
    let Some(ranges) = choose_ranges(context, plan, task_memory_bytes).await? else { return Ok(None) };
    Ok(Some(with_ranges(plan, &ranges, false).map_err(planning_error)?))
}

/// Partitions the sorts below windows without partitions by range, where that pays.
pub(crate) async fn with_ranged_windows(
    context: &PlanningContext<'_>,
    mut plan: Arc<dyn ExecutionPlan>,
    task_memory_bytes: u64,
) -> Result<Arc<dyn ExecutionPlan>, Fallback> {
    let mut inputs = Vec::new();
    plan.apply(|node| {
        inputs.extend(sorted_window(node.as_ref()).map(|(_, input)| Arc::clone(input)));
        Ok(TreeNodeRecursion::Continue)
    })
    .map_err(planning_error)?;
    for input in inputs {
        let Some(ranges) = choose_ranges(context, &input, task_memory_bytes).await? else { continue };
        let replaced = plan.transform_down(|node| match Arc::ptr_eq(&node, &input) {
            true => with_ranges(&node, &ranges, true).map(Transformed::yes),
            false => Ok(Transformed::no(node)),
        });
        plan = replaced.map_err(planning_error)?.data;
    }
    Ok(plan)
}

/// Whether the partitions of a merge's input follow each other in its order, so that they need only be concatenated.
pub(crate) fn has_ranges_in_order(merge: &SortPreservingMergeExec) -> bool {
    let Partitioning::Range(ranges) = merge.input().output_partitioning() else { return false };
    merge.expr().starts_with(ranges.ordering())
}

/// Samples the input of a plan's final sort, and returns ranges for it if they pay.
async fn choose_ranges(
    context: &PlanningContext<'_>,
    plan: &Arc<dyn ExecutionPlan>,
    task_memory_bytes: u64,
) -> Result<Option<Partitioning>, Fallback> {
    let Some(sort) = last_sort(plan, false).filter(|sort| is_large_scan(sort.input())) else {
        return Ok(None);
    };
    let Some((keys, sample)) = sample_of(sort, context.state.config_options()).map_err(planning_error)? else {
        return Ok(None);
    };
    tracing::debug!(plan = %displayable(sample.as_ref()).one_line(), "a sort is sampled");
    let frames = context.planning.evaluate(context.cut_into_job(sample, true)?.job).await?;
    let (schema, batches) = read_frames(frames)?;
    let sampled = concat_batches(&schema, &batches).map_err(|error| planning_error(error.into()))?;
    let ranges = ranges_of(sort.input(), task_memory_bytes);
    let split_points = split_points(sort, &keys, &sampled, ranges).map_err(planning_error)?;
    if split_points.len() + 1 < RANGES_MIN {
        return Ok(None);
    }
    Ok(Some(Partitioning::Range(RangePartitioning::try_new(keys, split_points).map_err(planning_error)?)))
}

/// Finds the sort of the whole answer: at the root, below only its merge and projections.
fn last_sort(plan: &Arc<dyn ExecutionPlan>, is_merged: bool) -> Option<&SortExec> {
    if let Some(projection) = plan.downcast_ref::<ProjectionExec>() {
        return last_sort(projection.input(), is_merged);
    }
    if let Some(merge) = plan.downcast_ref::<SortPreservingMergeExec>() {
        return if merge.fetch().is_none() { last_sort(merge.input(), true) } else { None };
    }
    plan.downcast_ref::<SortExec>().filter(|sort| is_merged && sort.fetch().is_none() && sort.preserve_partitioning())
}

fn is_large_scan(plan: &Arc<dyn ExecutionPlan>) -> bool {
    fn is_cheap(plan: &Arc<dyn ExecutionPlan>) -> bool {
        CHEAP.contains(&plan.name()) && plan.children().into_iter().all(is_cheap)
    }
    partitions(plan) >= PARTITIONS_MIN && is_cheap(plan)
}

/// Returns one range for each partition, or more if each range then fits into memory.
fn ranges_of(rows: &Arc<dyn ExecutionPlan>, task_memory_bytes: u64) -> usize {
    let estimate = || {
        let statistics = StatisticsContext::new().compute(rows.as_ref(), &StatisticsArgs::new()).ok()?;
        let (count, bytes) = (statistics.num_rows.get_value()?, statistics.total_byte_size.get_value()?);
        Some(bytes.saturating_add(count.saturating_mul(SORTED_ROW_BYTES + VIEW_BYTES)) as u64)
    };
    let range_bytes = (task_memory_bytes / 100 * RANGE_PERCENT).max(RANGE_BYTES_MIN);
    let fitting = estimate().unwrap_or(0).div_ceil(range_bytes);
    usize::try_from(fitting).unwrap_or(usize::MAX).max(partitions(rows)).min(RANGES_MAX)
}

/// Returns the leading sort keys whose size can be bounded, and a plan that reads them from each partition's first
/// rows. Returns `None` if there are no such keys.
fn sample_of(sort: &SortExec, options: &Arc<ConfigOptions>) -> DfResult<Option<(LexOrdering, Arc<dyn ExecutionPlan>)>> {
    let schema = sort.input().schema();
    let (mut columns, mut row_bytes) = (Vec::new(), 0);
    for (at, key) in sort.expr().iter().enumerate() {
        let (data_type, mut expr) = (key.expr.data_type(&schema)?, Arc::clone(&key.expr));
        let Some(bytes) = sampled_bytes(&data_type) else { break };
        if data_type.is_string() {
            let args = vec![expr, lit(SAMPLED_CHARS_MAX as i64)];
            expr = Arc::new(ScalarFunctionExpr::try_new(left(), args, &schema, Arc::clone(options))?);
        }
        columns.push(ProjectionExpr::new(expr, at.to_string()));
        row_bytes += bytes;
    }
    let Some(keys) = LexOrdering::new(sort.expr().iter().take(columns.len()).cloned()) else { return Ok(None) };
    let count = (SAMPLE_BYTES_MAX / row_bytes / partitions(sort.input())).clamp(1, SAMPLED_ROWS_MAX);
    let first_rows = |leaf: Arc<dyn ExecutionPlan>| Arc::new(LocalLimitExec::new(leaf, count)) as _;
    let sample = ProjectionExec::try_new(columns, with_leaf(sort.input(), &first_rows)?)?;
    Ok(Some((keys, Arc::new(sample))))
}

/// Returns the most bytes that a sampled value of this type takes, if there is a bound.
fn sampled_bytes(data_type: &DataType) -> Option<usize> {
    match data_type {
        DataType::Boolean | DataType::Null => Some(1),
        DataType::FixedSizeBinary(width) => Some(width.unsigned_abs().max(1) as usize),
        text if text.is_string() => Some(VIEW_BYTES + 4 * SAMPLED_CHARS_MAX),
        other => other.primitive_width(),
    }
}

fn with_leaf(
    plan: &Arc<dyn ExecutionPlan>,
    change: &impl Fn(Arc<dyn ExecutionPlan>) -> Arc<dyn ExecutionPlan>,
) -> DfResult<Arc<dyn ExecutionPlan>> {
    let children: DfResult<Vec<_>> = plan.children().into_iter().map(|child| with_leaf(child, change)).collect();
    match children? {
        none if none.is_empty() => Ok(change(Arc::clone(plan))),
        children => replace_children_if_necessary(Arc::clone(plan), children),
    }
}

/// Chooses keys that split the sample evenly into `ranges` parts.
fn split_points(
    sort: &SortExec,
    keys: &LexOrdering,
    sampled: &RecordBatch,
    ranges: usize,
) -> DfResult<Vec<SplitPoint>> {
    let (mut fields, mut columns) = (Vec::new(), Vec::new());
    for (key, column) in keys.iter().zip(sampled.columns()) {
        // The sample arrives as an answer, whose types are plainer than the plan's.
        let data_type = key.expr.data_type(&sort.input().schema())?;
        columns.push(cast(column, &data_type)?);
        fields.push(SortField::new_with_options(data_type, key.options));
    }
    let count = sampled.num_rows();
    let keys = RowConverter::new(fields)?.convert_columns(&columns)?;
    let mut order: Vec<usize> = (0..count).collect();
    order.sort_by(|one, other| keys.row(*one).cmp(&keys.row(*other)));
    let mut points: Vec<usize> = (1..ranges).filter_map(|at| order.get(at * count / ranges).copied()).collect();
    // A split at the smallest key would make an empty range.
    points.retain(|row| keys.row(*row) > keys.row(order[0]));
    points.dedup_by(|one, other| keys.row(*one) == keys.row(*other));
    let point = |row: usize| columns.iter().map(|column| ScalarValue::try_from_array(column, row)).collect();
    points.into_iter().map(|row| DfResult::<Vec<_>>::map(point(row), SplitPoint::new)).collect()
}

/// Puts a range repartition below the sort, and removes the final merge unless `keeps_merge`.
fn with_ranges(
    plan: &Arc<dyn ExecutionPlan>,
    ranges: &Partitioning,
    keeps_merge: bool,
) -> DfResult<Arc<dyn ExecutionPlan>> {
    if let Some(sort) = plan.downcast_ref::<SortExec>() {
        let by_range = RepartitionExec::try_new(Arc::clone(sort.input()), ranges.clone())?;
        return replace_children_if_necessary(Arc::clone(plan), vec![Arc::new(by_range)]);
    }
    let children: DfResult<Vec<_>> =
        plan.children().into_iter().map(|child| with_ranges(child, ranges, keeps_merge)).collect();
    let mut children = children?;
    match plan.downcast_ref::<SortPreservingMergeExec>() {
        Some(_) if children.len() == 1 && !keeps_merge => Ok(children.swap_remove(0)),
        _ => replace_children_if_necessary(Arc::clone(plan), children),
    }
}
