//! Pushes filters into scans only where that keeps the result correct.
//!
//! DataFusion's physical pushdown assigns a filter to a join side by column name. After `a RIGHT
//! JOIN b` it pushes `a.id IS NULL` into the scan of `b`, if `b` has an `id` too. Version 56 goes
//! by position. Until then, this rule leaves filters above joins, where the logical optimizer put
//! them.
//!
//! It also copies the expressions of projections into a filter without any bound, so filters stay above long chains of
//! those too.

use std::sync::Arc;

use datafusion::common::Result as DfResult;
use datafusion::common::config::ConfigOptions;
use datafusion::common::tree_node::{Transformed, TransformedResult, TreeNodeRecursion};
use datafusion::physical_expr::PhysicalExpr;
use datafusion::physical_expr::expressions::Column;
use datafusion::physical_optimizer::PhysicalOptimizerRule;
use datafusion::physical_optimizer::filter_pushdown::FilterPushdown;
use datafusion::physical_plan::ExecutionPlan;
use datafusion::physical_plan::projection::ProjectionExec;
use shoal_arrow::walk::Walk;

use crate::barriers::is_barrier;

/// The projections of a subtree may multiply the size of a filter by this much.
const GROWTH_MAX: usize = 256;

/// Runs DataFusion's filter pushdown on subtrees without joins, unions, barriers or long chains of projections.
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
            if !is_short_chain(&node) {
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

fn is_short_chain(mut plan: &Arc<dyn ExecutionPlan>) -> bool {
    let mut growth = 1;
    while growth <= GROWTH_MAX {
        if let Some(projection) = plan.downcast_ref::<ProjectionExec>() {
            growth *= projection.expr().iter().map(|item| growth_by(&item.expr)).max().unwrap_or(1);
        }
        match plan.children()[..] {
            [] => return true,
            [input] if !is_barrier(input) => plan = input,
            _ => return false,
        }
    }
    false
}

/// How many columns an expression puts in the place of one. Any computation counts as two, which bounds their number.
fn growth_by(expr: &Arc<dyn PhysicalExpr>) -> usize {
    let mut columns = 0;
    // The closure never fails.
    let _ = expr.apply(|part| {
        columns += usize::from(part.downcast_ref::<Column>().is_some());
        Ok(TreeNodeRecursion::Continue)
    });
    if expr.children().is_empty() { 1 } else { columns.max(2) }
}
