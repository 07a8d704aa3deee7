//! Turns broadcast joins into partitioned joins where a broadcast would give wrong rows.
//!
//! ```text
//! before                                  after
//! HashJoinExec: Left, mode=CollectLeft    HashJoinExec: Left, mode=Partitioned
//! ```

use std::sync::Arc;

use datafusion::common::config::ConfigOptions;
use datafusion::common::tree_node::{Transformed, TransformedResult};
use datafusion::common::{JoinType, Result as DfResult};
use datafusion::physical_optimizer::PhysicalOptimizerRule;
use datafusion::physical_plan::ExecutionPlan;
use datafusion::physical_plan::joins::{HashJoinExec, PartitionMode};
use shoal_arrow::walk::Walk;

/// Partitions the broadcast joins whose output depends on which build rows matched.
///
/// Every task reads the whole build side, so each would emit the unmatched build rows again.
#[derive(Debug)]
pub struct DemoteBroadcast;

/// Whether this join type allows a broadcast build side: no output row depends on all probe rows.
pub fn may_broadcast(join: JoinType) -> bool {
    match join {
        JoinType::Inner | JoinType::Right | JoinType::RightSemi | JoinType::RightAnti | JoinType::RightMark => true,
        JoinType::Left | JoinType::Full | JoinType::LeftSemi | JoinType::LeftAnti | JoinType::LeftMark => false,
    }
}

impl PhysicalOptimizerRule for DemoteBroadcast {
    fn optimize(&self, plan: Arc<dyn ExecutionPlan>, config: &ConfigOptions) -> DfResult<Arc<dyn ExecutionPlan>> {
        if config.execution.target_partitions <= 1 {
            return Ok(plan);
        }
        plan.transform_up(|node| {
            let Some(join) = node.downcast_ref::<HashJoinExec>() else { return Ok(Transformed::no(node)) };
            let broadcast = *join.partition_mode() == PartitionMode::CollectLeft;
            // A null-aware join must see every build row, and runs in one task.
            if !broadcast || join.null_aware || may_broadcast(*join.join_type()) {
                return Ok(Transformed::no(node));
            }
            Ok(Transformed::yes(join.builder().with_partition_mode(PartitionMode::Partitioned).build_exec()?))
        })
        .data()
    }

    fn name(&self) -> &'static str {
        "demote_broadcast"
    }

    fn schema_check(&self) -> bool {
        true
    }
}
