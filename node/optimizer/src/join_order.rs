//! The order of joins.
//!
//! ```text
//! inner joins ─▶ region: relations, equal values, conditions ─▶ estimate: rows ─▶ search: the cheapest order
//! ```
//!
//! DataFusion joins in the order in which a query names its tables. Here the
//! order with the fewest rows in between is taken, if it is clearly cheaper
//! than the written one. It follows from the query and its tables' footers
//! alone, so every peer plans the same.

mod estimate;
mod groups;
mod region;
mod search;

use std::sync::Arc;

use datafusion::common::tree_node::{Transformed, TreeNode};
use datafusion::common::{JoinType, Result as DfResult};
use datafusion::logical_expr::LogicalPlan;
use datafusion::optimizer::{OptimizerConfig, OptimizerRule};

use groups::SemiJoinBelowAggregate;
use region::{Region, is_free};

#[derive(Debug)]
pub struct JoinOrder;

impl JoinOrder {
    /// Among the rules of DataFusion: behind the one that pushes filters down,
    /// before those that drop columns.
    pub fn insert(rules: &mut Vec<Arc<dyn OptimizerRule + Send + Sync>>) {
        let at = rules.iter().position(|rule| rule.name() == "push_down_filter").map_or(rules.len(), |at| at + 1);
        rules.splice(at..at, [Arc::new(Self) as _, Arc::new(SemiJoinBelowAggregate) as _]);
    }
}

impl OptimizerRule for JoinOrder {
    fn name(&self) -> &str {
        "join_order"
    }

    fn rewrite(&self, plan: LogicalPlan, _: &dyn OptimizerConfig) -> DfResult<Transformed<LogicalPlan>> {
        ordered(plan, false)
    }
}

/// `is_inside`: whether the plan belongs to joins whose order has been chosen.
fn ordered(plan: LogicalPlan, is_inside: bool) -> DfResult<Transformed<LogicalPlan>> {
    let (mut plan, mut is_new) = (plan, false);
    if !is_inside {
        for change in [with_partners_early, reordered] {
            if let Some(better) = change(&plan)? {
                (plan, is_new) = (better, true);
            }
        }
    }
    let is_free_here = is_free(&plan);
    let children = plan.map_children(|child| {
        let is_inside = is_free_here && is_free(&child);
        ordered(child, is_inside)
    })?;
    Ok(Transformed::new(children.data, children.transformed || is_new, children.tnr))
}

fn reordered(plan: &LogicalPlan) -> DfResult<Option<LogicalPlan>> {
    let Some(region) = Region::of(plan) else { return Ok(None) };
    let Some(graph) = region.graph() else { return Ok(None) };
    let best = graph.best();
    if graph.cost(&best).is_clearly_below(graph.cost(region.written())) {
        return region.joined(&best, plan.schema()).map(Some);
    }
    Ok(None)
}

/// A semi or anti join of many joined rows, as one of the few that it looks at.
fn with_partners_early(plan: &LogicalPlan) -> DfResult<Option<LogicalPlan>> {
    let LogicalPlan::Join(join) = plan else { return Ok(None) };
    if !matches!(join.join_type, JoinType::LeftSemi | JoinType::LeftAnti) || join.null_aware {
        return Ok(None);
    }
    let Some(region) = Region::of(&join.left) else { return Ok(None) };
    region.with_partners(join)
}
