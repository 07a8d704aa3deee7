//! Hides the order of a hash join's build side.
//!
//! If the probe side is sorted by `a` and the build side by `b`, DataFusion takes the result to be sorted by `a, b`.
//! But each row with the same `a` goes through its matches anew. Sorts are then dropped, and groups come out in pieces.
//!
//! ```text
//! before               after
//! HashJoinExec         HashJoinExec
//!   build, by b          ClearEquivalencesExec: orderings
//!   probe, by a            build, by b
//!                        probe, by a
//! ```

use std::sync::Arc;

use datafusion::common::Result as DfResult;
use datafusion::common::config::ConfigOptions;
use datafusion::common::tree_node::{Transformed, TransformedResult};
use datafusion::physical_optimizer::PhysicalOptimizerRule;
use datafusion::physical_plan::execution_plan::replace_children_if_necessary;
use datafusion::physical_plan::joins::HashJoinExec;
use datafusion::physical_plan::{ExecutionPlan, ExecutionPlanProperties};
use shoal_arrow::walk::Walk;

use super::ClearEquivalencesExec;

type Plan = Arc<dyn ExecutionPlan>;

/// Runs before and after the rule that adds and drops sorts.
#[derive(Debug)]
pub enum HideBuildOrder {
    /// Hides each build side that is sorted, or may become so.
    BeforeSorts,
    /// Leaves those hidden that meet a sorted probe side. A peer that decodes the plan derives its orders again.
    AfterSorts,
}

impl HideBuildOrder {
    pub fn insert(rules: &mut Vec<Arc<dyn PhysicalOptimizerRule + Send + Sync>>) {
        let sorts = rules.iter().position(|rule| rule.name() == "EnsureRequirements");
        rules.insert(sorts.map_or(rules.len(), |at| at + 1), Arc::new(Self::AfterSorts));
        rules.insert(sorts.unwrap_or(0), Arc::new(Self::BeforeSorts));
    }

    fn hides(&self, join: &HashJoinExec) -> DfResult<bool> {
        let is_sorted = |plan: &Plan| plan.output_ordering().is_some();
        let needs_sort = |plan: &Plan| plan.required_input_ordering().iter().any(Option::is_some);
        match self {
            Self::BeforeSorts => join.left().exists(|node| Ok(is_sorted(node) || needs_sort(node))),
            Self::AfterSorts => Ok(is_sorted(join.left()) && is_sorted(join.right())),
        }
    }
}

impl PhysicalOptimizerRule for HideBuildOrder {
    fn optimize(&self, plan: Plan, _: &ConfigOptions) -> DfResult<Plan> {
        plan.transform_up(|node| {
            if node.downcast_ref::<ClearEquivalencesExec>().is_some_and(ClearEquivalencesExec::clears_only_orderings) {
                return Ok(Transformed::yes(Arc::clone(node.children()[0])));
            }
            let Some(join) = node.downcast_ref::<HashJoinExec>() else { return Ok(Transformed::no(node)) };
            if !self.hides(join)? {
                return Ok(Transformed::no(node));
            }
            let build: Plan = Arc::new(ClearEquivalencesExec::of_orderings(Arc::clone(join.left())));
            let children = vec![build, Arc::clone(join.right())];
            Ok(Transformed::yes(replace_children_if_necessary(node, children)?))
        })
        .data()
    }

    fn name(&self) -> &'static str {
        "hide_build_order"
    }

    fn schema_check(&self) -> bool {
        true
    }
}
