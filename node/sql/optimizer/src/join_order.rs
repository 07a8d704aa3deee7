//! Reorders inner joins by estimated cost.
//!
//! ```text
//! before:  (lineitem ⋈ orders) ⋈ filtered customer
//! after:   (filtered customer ⋈ orders) ⋈ lineitem
//! ```
//!
//! DataFusion joins tables in the order in which the query names them. This rule picks the order
//! with the fewest intermediate rows, if it is clearly cheaper than the written one. The choice
//! depends only on the query and the file footers, so every peer makes the same plan.
//!
//! `region` flattens a tree of joins, `estimate` predicts row counts, and `search` finds the
//! cheapest order. The other modules are separate rules for joins.

mod distinct_semi_join;
mod estimate;
mod null_aware_anti_join;
mod null_safe_joins;
mod region;
pub(crate) mod search;
mod semi_join_below_aggregate;

use std::sync::Arc;

use datafusion::common::tree_node::Transformed;
use datafusion::common::{JoinType, Result as DfResult};
use datafusion::logical_expr::LogicalPlan;
use datafusion::optimizer::{OptimizerConfig, OptimizerRule};
use shoal_arrow::walk::Walk;

use distinct_semi_join::DistinctSemiJoin;
use null_aware_anti_join::NullAwareAntiJoin;
use region::{JoinRegion, is_reorderable};
use semi_join_below_aggregate::SemiJoinBelowAggregate;

#[derive(Debug)]
pub struct JoinOrder;

impl JoinOrder {
    /// Inserts the join rules after DataFusion's filter pushdown and before its column pruning.
    pub fn insert(rules: &mut Vec<Arc<dyn OptimizerRule + Send + Sync>>) {
        let at = rules.iter().position(|rule| rule.name() == "push_down_filter").map_or(rules.len(), |at| at + 1);
        rules.splice(
            at..at,
            [
                Arc::new(Self) as _,
                Arc::new(SemiJoinBelowAggregate) as _,
                Arc::new(DistinctSemiJoin) as _,
                Arc::new(NullAwareAntiJoin) as _,
            ],
        );
        null_safe_joins::insert(rules);
    }
}

impl OptimizerRule for JoinOrder {
    fn name(&self) -> &str {
        "join_order"
    }

    fn rewrite(&self, plan: LogicalPlan, _: &dyn OptimizerConfig) -> DfResult<Transformed<LogicalPlan>> {
        reorder_plan(plan, false)
    }
}

/// Reorders all joins in a plan. `is_inside` marks a subtree of joins that are already ordered.
fn reorder_plan(plan: LogicalPlan, is_inside: bool) -> DfResult<Transformed<LogicalPlan>> {
    let (mut plan, mut is_new) = (plan, false);
    if !is_inside {
        for change in [push_down_semi_join, reorder_region] {
            if let Some(better) = change(&plan)? {
                (plan, is_new) = (better, true);
            }
        }
    }
    let is_free_here = is_reorderable(&plan);
    let children = plan.map_children(|child| {
        let is_inside = is_free_here && is_reorderable(&child);
        reorder_plan(child, is_inside)
    })?;
    Ok(Transformed::new(children.data, children.transformed || is_new, children.tnr))
}

fn reorder_region(plan: &LogicalPlan) -> DfResult<Option<LogicalPlan>> {
    let Some(region) = JoinRegion::of(plan) else { return Ok(None) };
    let Some(graph) = region.graph() else { return Ok(None) };
    let best = graph.best();
    if graph.cost(&best).is_clearly_below(graph.cost(region.written())) {
        return region.build_plan(&best, plan.schema()).map(Some);
    }
    Ok(None)
}

/// Pushes a semi or anti join below inner joins, onto the one relation that it refers to.
fn push_down_semi_join(plan: &LogicalPlan) -> DfResult<Option<LogicalPlan>> {
    let LogicalPlan::Join(join) = plan else { return Ok(None) };
    if !matches!(join.join_type, JoinType::LeftSemi | JoinType::LeftAnti) || join.null_aware {
        return Ok(None);
    }
    let Some(region) = JoinRegion::of(&join.left) else { return Ok(None) };
    region.push_semi_join(join)
}
