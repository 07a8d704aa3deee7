//! Pushes filters into scans only where that keeps the result correct.
//!
//! DataFusion's physical pushdown assigns a filter to a join side by column name. After `a RIGHT
//! JOIN b` it pushes `a.id IS NULL` into the scan of `b`, if `b` has an `id` too. Version 56 goes
//! by position. Until then, this rule leaves filters above joins, where the logical optimizer put
//! them.

use std::sync::Arc;

use datafusion::common::Result as DfResult;
use datafusion::common::config::ConfigOptions;
use datafusion::common::tree_node::{Transformed, TransformedResult, TreeNode, TreeNodeRecursion};
use datafusion::physical_optimizer::PhysicalOptimizerRule;
use datafusion::physical_optimizer::filter_pushdown::FilterPushdown;
use datafusion::physical_plan::ExecutionPlan;

/// Runs DataFusion's filter pushdown on subtrees without joins or unions.
#[derive(Debug)]
pub struct PushFilters {
    plain: FilterPushdown,
}

impl PushFilters {
    /// Replaces DataFusion's rule in `rules`.
    pub fn replace(rules: &mut [Arc<dyn PhysicalOptimizerRule + Send + Sync>]) {
        let plain = FilterPushdown::new();
        if let Some(rule) = rules.iter_mut().find(|rule| rule.name() == plain.name()) {
            *rule = Arc::new(Self { plain });
        }
    }
}

impl PhysicalOptimizerRule for PushFilters {
    fn optimize(&self, plan: Arc<dyn ExecutionPlan>, config: &ConfigOptions) -> DfResult<Arc<dyn ExecutionPlan>> {
        plan.transform_down(|node| {
            if forks(&node) {
                return Ok(Transformed::no(node));
            }
            Ok(Transformed::new(self.plain.optimize(node, config)?, true, TreeNodeRecursion::Jump))
        })
        .data()
    }

    fn name(&self) -> &'static str {
        "push_filters"
    }

    fn schema_check(&self) -> bool {
        self.plain.schema_check()
    }
}

fn forks(plan: &Arc<dyn ExecutionPlan>) -> bool {
    let children = plan.children();
    children.len() > 1 || children.into_iter().any(forks)
}
