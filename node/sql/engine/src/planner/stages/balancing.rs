//! Finds the stages whose tasks may divide their input by its real sizes.
//!
//! The number of tasks is an upper bound. Small buckets are read together, which keeps equal keys together. A large
//! bucket is split among tasks only where no operator needs all rows of a key (`task/balance.rs`).

use std::sync::Arc;

use datafusion::common::JoinType;
use datafusion::common::tree_node::TreeNodeRecursion;
use datafusion::physical_expr::Partitioning;
use datafusion::physical_expr_common::physical_expr::is_volatile;
use datafusion::physical_plan::aggregates::{AggregateExec, AggregateMode};
use datafusion::physical_plan::joins::{HashJoinExec, PartitionMode};
use datafusion::physical_plan::{ExecutionPlan, ExecutionPlanProperties};
use serde::{Deserialize, Serialize};
use shoal_arrow::walk::Walk;
use shoal_exec::exchange::{ExchangeReadExec, GatherOrder};
use shoal_exec::operators::may_broadcast;
use shoal_exec::programs::{PipeExec, ProgramExec};
use shoal_types::StageInput;

use super::stage_draft::StageDraft;
use crate::operators::partition_counts::partitions;
use crate::writer::WriteExec;

/// With fewer tasks, asking for the sizes costs more than small tasks do. Only joins are then balanced.
const TASKS_MIN: usize = 16;

/// A task is worth starting for a shuffle's partition size divided by this. A task that writes files gets a whole one.
const SMALL_SHARE: u64 = 16;

/// Operators that are right for any division of their input among tasks.
const ROW_BY_ROW: [&str; 10] = [
    "ClearEquivalencesExec",
    "CoalesceBatchesExec",
    "CooperativeExec",
    "FilterExec",
    "LocalLimitExec",
    "ProjectionExec",
    "SortExec",
    "SortExec(TopK)",
    "UnnestExec",
    "WriteExec",
];

/// How the tasks of a stage may divide its partitioned inputs.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Balancing {
    pub inputs: Vec<BalancedInput>,
    /// Buckets are read together up to at least this many bytes.
    pub task_bytes_min: u64,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct BalancedInput {
    pub input: usize,
    /// Whether tasks may share a bucket of it, each with that whole bucket of the other inputs.
    pub is_splittable: bool,
}

impl Balancing {
    /// Returns `None` if each task must read its own bucket, or balancing is not worth its cost.
    fn of(stage: &Arc<dyn ExecutionPlan>, shuffle_bytes_target: u64) -> Option<Self> {
        let (tasks, mut inputs) = (partitions(stage), Vec::new());
        if tasks == 1 || !find_inputs(stage, tasks, true, &mut inputs) || inputs.is_empty() {
            return None;
        }
        let task_bytes_min = match tasks {
            ..TASKS_MIN if inputs.iter().any(|input| input.is_splittable) => 0,
            ..TASKS_MIN => return None,
            _ if stage.is::<WriteExec>() => shuffle_bytes_target,
            _ => shuffle_bytes_target / SMALL_SHARE,
        };
        (!draws_random_values(stage)).then_some(Self { inputs, task_bytes_min })
    }

    /// Returns the line that `EXPLAIN` shows.
    pub(super) fn display(&self, inputs: &[StageInput]) -> String {
        let splittable = self.inputs.iter().filter(|input| input.is_splittable);
        let stages: Vec<String> = splittable.map(|input| inputs[input.input].stage().to_string()).collect();
        let split = if stages.is_empty() { "" } else { ", and tasks share a large one of stage " };
        format!("Balanced by size: small buckets share a task{split}{}", stages.join(" or "))
    }
}

/// Marks the stages that are balanced.
pub(crate) fn balance_stages(drafts: &mut [StageDraft], shuffle_bytes_target: u64) {
    drafts.iter_mut().for_each(|draft| draft.balancing = Balancing::of(&draft.plan, shuffle_bytes_target));
    // All shuffles of the job report, so that identical stages stay identical.
    let is_any_balanced = drafts.iter().any(|draft| draft.balancing.is_some());
    drafts.iter_mut().for_each(|draft| draft.reports_sizes = is_any_balanced && draft.partitioning.is_some());
}

/// Whether a plan runs programs. They may give other rows when a task runs again, and so other sizes.
pub(crate) fn has_programs(plan: &Arc<dyn ExecutionPlan>) -> bool {
    plan.exists(|node| Ok(node.is::<ProgramExec>() || node.is::<PipeExec>())).unwrap_or(true)
}

/// Whether a node is right for any division of one child's rows among tasks, if the other children stay as they are.
pub(crate) fn takes_any_division(node: &dyn ExecutionPlan, child: usize) -> bool {
    if let Some(join) = node.downcast_ref::<HashJoinExec>() {
        return *join.partition_mode() == PartitionMode::CollectLeft && is_row_by_row_in(join, child) && child == 1;
    }
    match node.downcast_ref::<AggregateExec>() {
        Some(aggregate) => *aggregate.mode() == AggregateMode::Partial,
        None => ROW_BY_ROW.contains(&node.name()),
    }
}

/// Whether what a join makes of a row of this side does not depend on the side's other rows.
fn is_row_by_row_in(join: &HashJoinExec, child: usize) -> bool {
    let as_probe: JoinType = if child == 1 { *join.join_type() } else { join.join_type().swap() };
    may_broadcast(as_probe) && !join.null_aware
}

/// Collects the partitioned inputs below a node. Returns `false` if some leaf ties a task to its own bucket.
fn find_inputs(
    node: &Arc<dyn ExecutionPlan>,
    tasks: usize,
    is_splittable: bool,
    inputs: &mut Vec<BalancedInput>,
) -> bool {
    if let Some(reader) = node.downcast_ref::<ExchangeReadExec>() {
        if reader.broadcast {
            return true;
        }
        inputs.push(BalancedInput { input: reader.input, is_splittable });
        return matches!(node.output_partitioning(), Partitioning::Hash(_, count) if *count == tasks)
            && matches!(reader.gather, GatherOrder::InOrder)
            && reader.share.is_none()
            && node.output_ordering().is_none();
    }
    let join = node.downcast_ref::<HashJoinExec>().filter(|join| *join.partition_mode() == PartitionMode::Partitioned);
    let children = node.children();
    !children.is_empty()
        && children.into_iter().enumerate().all(|(at, child)| {
            let takes_slices =
                join.map_or_else(|| takes_any_division(node.as_ref(), at), |join| is_row_by_row_in(join, at));
            find_inputs(child, tasks, is_splittable && takes_slices, inputs)
        })
}

/// Tasks that share a bucket would draw different values for the same row.
pub(crate) fn draws_random_values(plan: &Arc<dyn ExecutionPlan>) -> bool {
    let draws = |node: &Arc<dyn ExecutionPlan>| {
        let visited = node.apply_expressions(&mut |expr| {
            Ok(if is_volatile(expr) { TreeNodeRecursion::Stop } else { TreeNodeRecursion::Continue })
        });
        Ok(visited? == TreeNodeRecursion::Stop)
    };
    plan.exists(draws).unwrap_or(true)
}

/// With fewer bytes for each bucket, no prefetch pays.
pub(crate) const PREFETCHED_BUCKET_BYTES_MIN: u64 = 128 << 10;

/// The input from which the tasks of a stage read about their own buckets. A coordinator then leaves out none.
pub(crate) fn own_buckets_bytes_min(tasks: usize, task_bytes_min: u64) -> u64 {
    task_bytes_min.div_ceil(3).max(PREFETCHED_BUCKET_BYTES_MIN).saturating_mul(tasks as u64)
}
