//! Reads small sources and views in one task. An exchange between peers would take longer than all their rows.
//!
//! ```text
//! cut into stages                          in one task
//! stage 1: AggregateExec: Final            stage 0: AggregateExec: Final
//!            ExchangeReadExec                         OrderedCoalesceExec
//! stage 0: AggregateExec: Partial                       AggregateExec: Partial
//!            UnionExec: runs, new rows                    UnionExec: runs, new rows
//! ```

use std::sync::Arc;

use datafusion::physical_plan::ExecutionPlan;

use super::assign_partitions::{FileRange, file_ranges};
use super::fragment::JoinKeys;
use super::stage_draft::StageDraft;
use crate::operators::partition_counts::partitions;
use crate::planner::PreparedQuery;
use crate::planner::rewrites::physical_rules::for_one_task;

/// The most bytes of segments and runs.
const BYTES_MAX: u64 = 1 << 20;

/// Nodes whose work is bounded by their input.
const SIMPLE_NODES: [&str; 13] = [
    "AggregateExec",
    "CoalescePartitionsExec",
    "CooperativeExec",
    "ClearEquivalencesExec",
    "EmptyExec",
    "FilterExec",
    "GlobalLimitExec",
    "LocalLimitExec",
    "ProjectionExec",
    "RecordScanExec",
    "SortExec",
    "SortExec(TopK)",
    "UnionExec",
];

/// The one stage of such a query; `None` for any other.
pub(crate) fn single_stage(query: &PreparedQuery, plan: &Arc<dyn ExecutionPlan>) -> Option<StageDraft> {
    let is_live = !query.live.is_empty() && query.tables.is_empty();
    if !is_live || partitions(plan) > 1 || query.snapshots().map(|file| file.bytes).sum::<u64>() > BYTES_MAX {
        return None;
    }
    Some(StageDraft {
        reads: vec![reads_of_simple(plan)?],
        plan: for_one_task(Arc::clone(plan)).ok()?,
        partitioning: None,
        join_keys: JoinKeys::Unused,
        balancing: None,
        reports_sizes: false,
        inputs: Vec::new(),
        bucket_offset: 0,
        buckets: 1,
    })
}

fn reads_of_simple(plan: &Arc<dyn ExecutionPlan>) -> Option<Vec<FileRange>> {
    let mut reads = SIMPLE_NODES.contains(&plan.name()).then(|| file_ranges(plan.as_ref()).concat())?;
    for child in plan.children() {
        reads.extend(reads_of_simple(child)?);
    }
    Some(reads)
}
