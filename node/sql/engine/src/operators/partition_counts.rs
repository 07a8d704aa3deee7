//! Chooses the number of partitions of a query's shuffles, from the size of its tables.

use std::sync::Arc;

use datafusion::common::Result as DfResult;
use datafusion::common::tree_node::TreeNodeRecursion;
use datafusion::logical_expr::LogicalPlan;
use datafusion::physical_plan::{ExecutionPlan, ExecutionPlanProperties};
use datafusion::prelude::SessionConfig;
use shoal_arrow::walk::WalkPlan;

/// A shuffle has at most this many partitions.
const SHUFFLE_PARTITIONS_MAX: u64 = 4096;

/// A shuffle has a multiple of this many partitions, so that two or four cores finish together.
const SHUFFLE_PARTITIONS_STEP: u64 = 4;

/// A query over fewer bytes is not shuffled at all.
const SMALL_BYTES: u64 = 4 << 20;

/// The shuffles of a long query have this many tasks together, but at least this many each. Scans need the rest of
/// what a job may have.
const SHUFFLED_TASKS_MAX: usize = 50_000;
const BOUNDED_PARTITIONS_MIN: usize = 64;

/// A query gets a partition for so many bytes until it has so many, which keep a large machine busy.
const WIDE_BYTES: u64 = 16 << 20;
const WIDE_PARTITIONS: u64 = 16;

/// Like [`shuffle_partitions`], for a query. Its tasks take small partitions together, so more of them cost little.
pub fn query_partitions(total: u64, target: u64) -> usize {
    let wide = (total / WIDE_BYTES).min(WIDE_PARTITIONS) / SHUFFLE_PARTITIONS_STEP * SHUFFLE_PARTITIONS_STEP;
    shuffle_partitions(total, target).max(wide as usize)
}

/// Returns the number of shuffle partitions for `total` bytes.
pub fn shuffle_partitions(total: u64, target: u64) -> usize {
    if total < SMALL_BYTES.min(target) {
        return 1;
    }
    (total / target.max(1)).clamp(1, SHUFFLE_PARTITIONS_MAX).next_multiple_of(SHUFFLE_PARTITIONS_STEP) as usize
}

/// Lowers the number of partitions of a query that may have many shuffles.
pub(crate) fn bound_tasks(config: &mut SessionConfig, plan: &LogicalPlan) -> DfResult<()> {
    let partitions = config.target_partitions();
    if partitions <= BOUNDED_PARTITIONS_MIN {
        return Ok(());
    }
    let mut shuffles = 0;
    plan.dyn_apply_with_subqueries(|node| {
        shuffles += match node {
            LogicalPlan::Join(_) | LogicalPlan::Distinct(_) | LogicalPlan::Subquery(_) => 1,
            LogicalPlan::Aggregate(_) => 2,
            LogicalPlan::Window(window) => window.window_expr.len(),
            _ => 0,
        };
        Ok(TreeNodeRecursion::Continue)
    })?;
    let most = (SHUFFLED_TASKS_MAX / shuffles.max(1)).max(BOUNDED_PARTITIONS_MIN);
    config.options_mut().execution.target_partitions = partitions.min(most);
    Ok(())
}

pub(crate) fn partitions(plan: &Arc<dyn ExecutionPlan>) -> usize {
    plan.output_partitioning().partition_count()
}
