//! Semi-join reduction: chooses the side of a shuffled join that filters the other.
//!
//! The smaller side runs first and publishes its keys. The other side drops unmatched rows before it shuffles them
//! (`task/join_keys.rs`). A wrong estimate costs time but changes no row.
//!
//! ```text
//! before                            after
//! HashJoinExec: Partitioned         stage 2: HashJoinExec of stages 0 and 1
//!   RepartitionExec: Hash(k)        stage 0: small, by Hash(k); publishes its keys
//!     small
//!   RepartitionExec: Hash(k)        stage 1: large, by Hash(k); Bloom filter: keys of stage 0
//!     large
//! ```

use std::sync::Arc;

use datafusion::common::JoinType;
use datafusion::logical_expr::Operator;
use datafusion::physical_expr::expressions::{BinaryExpr, InListExpr, IsNotNullExpr, LikeExpr};
use datafusion::physical_expr::{Partitioning, PhysicalExpr};
use datafusion::physical_plan::aggregates::{AggregateExec, AggregateMode};
use datafusion::physical_plan::filter::FilterExec;
use datafusion::physical_plan::joins::{HashJoinExec, PartitionMode};
use datafusion::physical_plan::repartition::RepartitionExec;
use datafusion::physical_plan::{ExecutionPlan, ExecutionPlanProperties};
use shoal_arrow::bloom::BUILT_KEYS_MAX;

use super::assign_partitions::file_ranges;
use crate::operators::partition_counts::partitions;

/// The assumed size of a row in a file.
const ROW_BYTES: f64 = 40.0;

/// The assumed selectivities of conditions and groupings.
const FEW: f64 = 0.1;
const SOME: f64 = 0.4;

/// The two sides of a reduced join. Each is a repartition by its keys.
pub(crate) struct SemiJoinReduction {
    /// The side that publishes its keys.
    pub source: Arc<dyn ExecutionPlan>,
    /// The side that is filtered by them.
    pub target: Arc<dyn ExecutionPlan>,
    pub is_source_left: bool,
    /// By the estimates of both sides.
    pub is_expected_to_pay: bool,
}

impl SemiJoinReduction {
    /// Returns `None` if the node is not a shuffled join, or neither side may filter the other.
    pub(crate) fn possible(node: &Arc<dyn ExecutionPlan>) -> Option<Self> {
        let join = node.downcast_ref::<HashJoinExec>()?;
        if *join.partition_mode() != PartitionMode::Partitioned || join.null_aware {
            return None;
        }
        let (left_keys, right_keys): (Vec<_>, Vec<_>) = join.on().iter().cloned().unzip();
        let side = |plan, keys| (plan, Partitioning::Hash(keys, partitions(node)), RowEstimate::of(plan));
        let (left, right) = (side(join.left(), left_keys), side(join.right(), right_keys));
        let is_source_left = left.2.rows() <= right.2.rows();
        let ((source, by, small), (target, target_by, large)) =
            if is_source_left { (left, right) } else { (right, left) };
        let join_type = if is_source_left { *join.join_type() } else { join.join_type().swap() };
        if !drops_unmatched_right(join_type) || !is_partitioned_by(target, &target_by) || !small.fits_a_filter() {
            return None;
        }
        let source = match is_partitioned_by(source, &by) {
            true => Arc::clone(source),
            // The side is already partitioned, but must be a stage of its own to run first.
            false if source.output_ordering().is_none() => {
                Arc::new(RepartitionExec::try_new(Arc::clone(source), by).ok()?)
            }
            false => return None,
        };
        Some(Self { source, target: Arc::clone(target), is_source_left, is_expected_to_pay: small.reduces(large) })
    }
}

fn drops_unmatched_right(join: JoinType) -> bool {
    match join {
        JoinType::Inner
        | JoinType::Left
        | JoinType::LeftSemi
        | JoinType::LeftAnti
        | JoinType::LeftMark
        | JoinType::RightSemi => true,
        JoinType::Right | JoinType::Full | JoinType::RightAnti | JoinType::RightMark => false,
    }
}

fn is_partitioned_by(plan: &Arc<dyn ExecutionPlan>, by: &Partitioning) -> bool {
    plan.downcast_ref::<RepartitionExec>().is_some_and(|repartition| repartition.partitioning() == by)
}

/// Estimates a plan's row count from file sizes, which every format has.
#[derive(Clone, Copy)]
struct RowEstimate {
    unfiltered: f64,
    /// The selectivity of the plan's conditions.
    share: f64,
}

impl RowEstimate {
    fn of(plan: &Arc<dyn ExecutionPlan>) -> Self {
        let inputs: Vec<Self> = plan.children().into_iter().map(Self::of).collect();
        if let (Some(join), [left, right]) = (plan.downcast_ref::<HashJoinExec>(), &inputs[..]) {
            let (larger, both) = (left.unfiltered.max(right.unfiltered), left.share * right.share);
            return match join.join_type() {
                JoinType::Inner => Self { unfiltered: larger, share: both },
                JoinType::LeftSemi => Self { share: both, ..*left },
                JoinType::RightSemi => Self { share: both, ..*right },
                JoinType::Left | JoinType::LeftAnti | JoinType::LeftMark => *left,
                JoinType::Right | JoinType::RightAnti | JoinType::RightMark => *right,
                JoinType::Full => Self { unfiltered: larger, share: 1.0 },
            };
        }
        let Some(input) = inputs.into_iter().max_by(|one, other| one.rows().total_cmp(&other.rows())) else {
            let bytes: u64 = file_ranges(plan.as_ref()).iter().flatten().map(|range| range.end - range.start).sum();
            return Self { unfiltered: bytes as f64 / ROW_BYTES, share: 1.0 };
        };
        match plan.downcast_ref::<FilterExec>() {
            // `HAVING` usually selects few groups.
            Some(filter) if is_grouped(filter.input()) => Self { share: input.share * FEW, ..input },
            Some(filter) => Self { share: input.share * share_of(filter.predicate()), ..input },
            None if is_grouped(plan) => Self { unfiltered: input.unfiltered * SOME, ..input },
            None => input,
        }
    }

    fn rows(self) -> f64 {
        self.unfiltered * self.share
    }

    /// Whether this side's keys probably filter out much of the other side, or are cheap to try.
    fn reduces(self, other: Self) -> bool {
        let times = if self.share <= SOME { 2.0 } else { 100.0 };
        self.rows() * times < other.rows()
    }

    fn fits_a_filter(self) -> bool {
        self.rows() * FEW < BUILT_KEYS_MAX as f64
    }
}

fn is_grouped(plan: &Arc<dyn ExecutionPlan>) -> bool {
    plan.downcast_ref::<AggregateExec>().is_some_and(|aggregate| *aggregate.mode() != AggregateMode::Partial)
}

fn share_of(condition: &Arc<dyn PhysicalExpr>) -> f64 {
    if let Some(binary) = condition.downcast_ref::<BinaryExpr>() {
        return match binary.op() {
            Operator::And => share_of(binary.left()) * share_of(binary.right()),
            Operator::Or => (share_of(binary.left()) + share_of(binary.right())).min(1.0),
            Operator::Eq => FEW,
            Operator::NotEq => 1.0,
            _ => SOME,
        };
    }
    let is_negated =
        condition.downcast_ref().map(LikeExpr::negated).or(condition.downcast_ref().map(InListExpr::negated));
    match is_negated {
        Some(false) => FEW,
        None if condition.downcast_ref::<IsNotNullExpr>().is_none() => SOME,
        _ => 1.0,
    }
}
