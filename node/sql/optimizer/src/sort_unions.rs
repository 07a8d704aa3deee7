//! Sorts a union again where DataFusion has lost sight of its order.
//!
//! DataFusion moves a sort into the inputs of a union, and derives the union's order from theirs. If two columns are
//! equal in one input, that order may be named by the wrong one, and the plan fails its final check. The same
//! happens above windows over a single row, whose columns count as constants for one rule and not for the next, and
//! below a merge whose first key a filter has made constant.
//!
//! ```text
//! before                                after
//! SortPreservingMergeExec: x, y         SortPreservingMergeExec: x, y
//!   UnionExec                             SortExec: x, y
//!     ProjectionExec: a, a AS x, b AS y     UnionExec
//!     ProjectionExec: a, b AS x, a AS y       …
//! ```

use std::sync::Arc;

use datafusion::common::Result;
use datafusion::common::config::ConfigOptions;
use datafusion::common::tree_node::{Transformed, TransformedResult};
use datafusion::physical_optimizer::PhysicalOptimizerRule;
use datafusion::physical_plan::execution_plan::ChildrenPropertiesMode;
use datafusion::physical_plan::sorts::sort::SortExec;
use datafusion::physical_plan::sorts::sort_preserving_merge::SortPreservingMergeExec;
use datafusion::physical_plan::union::UnionExec;
use datafusion::physical_plan::windows::{BoundedWindowAggExec, WindowAggExec};
use datafusion::physical_plan::{ExecutionPlan, ExecutionPlanProperties, ReplaceChildrenOptions};
use shoal_arrow::walk::Walk;

/// Sorts each input that is not known to have the order that its reader needs, where DataFusion may lose it.
#[derive(Debug)]
pub struct SortUnions;

impl SortUnions {
    /// Adds the rule before DataFusion's final check.
    pub fn insert(rules: &mut Vec<Arc<dyn PhysicalOptimizerRule + Send + Sync>>) {
        let check = rules.iter().position(|rule| rule.name() == "SanityCheckPlan");
        rules.insert(check.unwrap_or(rules.len()), Arc::new(Self));
    }
}

impl PhysicalOptimizerRule for SortUnions {
    fn optimize(&self, plan: Arc<dyn ExecutionPlan>, _: &ConfigOptions) -> Result<Arc<dyn ExecutionPlan>> {
        let may_lose_order = |node: &Arc<dyn ExecutionPlan>| {
            let is_window = node.is::<BoundedWindowAggExec>() || node.is::<WindowAggExec>();
            Ok(is_window || node.is::<UnionExec>() || node.is::<SortPreservingMergeExec>())
        };
        if !plan.exists(may_lose_order)? {
            return Ok(plan);
        }
        plan.transform_up(sort_inputs).data()
    }

    fn name(&self) -> &'static str {
        "sort_unions"
    }

    fn schema_check(&self) -> bool {
        true
    }
}

fn sort_inputs(node: Arc<dyn ExecutionPlan>) -> Result<Transformed<Arc<dyn ExecutionPlan>>> {
    let mut inputs: Vec<_> = node.children().into_iter().cloned().collect();
    let mut is_changed = false;
    for (input, needed) in inputs.iter_mut().zip(node.required_input_ordering()) {
        let Some(needed) = needed.map(|needed| needed.into_single()) else { continue };
        if !input.equivalence_properties().ordering_satisfy_requirement(needed.clone())? {
            *input = Arc::new(SortExec::new(needed.into(), Arc::clone(input)).with_preserve_partitioning(true));
            is_changed = true;
        }
    }
    if !is_changed {
        return Ok(Transformed::no(node));
    }
    node.replace_children(inputs, ReplaceChildrenOptions::new(ChildrenPropertiesMode::Recompute)).map(Transformed::yes)
}
