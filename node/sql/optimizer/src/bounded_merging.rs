//! Keeps DataFusion from merging a long chain of projections into one deep expression.
//!
//! ```text
//! before                                     DataFusion's merge
//! Projection: CASE WHEN c THEN f(x) END AS x   Projection: CASE WHEN c THEN f(CASE WHEN c THEN f(…) END) END
//!   Projection: CASE WHEN c THEN f(x) END AS x
//! ```
//!
//! It finds the type of the merged expression after each step, at a cost that doubles with each `CASE`. While the rule
//! runs, a limit without bounds separates the projections that must not merge.

use std::sync::Arc;

use datafusion::common::Result as DfResult;
use datafusion::common::tree_node::{Transformed, TreeNodeRecursion};
use datafusion::logical_expr::{Expr, Limit, LogicalPlan};
use datafusion::optimizer::optimize_projections::OptimizeProjections;
use datafusion::optimizer::{OptimizerConfig, OptimizerRule};
use shoal_arrow::walk::{Walk, WalkPlan};

/// Merged expressions have at most this many levels, unless one of them had more.
const LEVELS_MAX: usize = 128;

/// The levels that a `CASE` or a lambda counts for.
const CASE_LEVELS: usize = 16;

/// DataFusion's rule that prunes and merges projections.
#[derive(Debug)]
pub struct BoundedMerging(OptimizeProjections);

impl BoundedMerging {
    /// Wraps DataFusion's rule in `rules`.
    pub fn replace(rules: &mut [Arc<dyn OptimizerRule + Send + Sync>]) {
        let bounded = Self(OptimizeProjections::new());
        if let Some(rule) = rules.iter_mut().find(|rule| rule.name() == bounded.name()) {
            *rule = Arc::new(bounded);
        }
    }
}

impl OptimizerRule for BoundedMerging {
    fn name(&self) -> &str {
        self.0.name()
    }

    fn rewrite(&self, plan: LogicalPlan, config: &dyn OptimizerConfig) -> DfResult<Transformed<LogicalPlan>> {
        if !has_deep_chain(&plan)? {
            return self.0.rewrite(plan, config);
        }
        let merged = self.0.rewrite(separate(plan)?, config)?.data;
        let joined = merged.dyn_transform_up_with_subqueries(|node| match node {
            LogicalPlan::Limit(Limit { skip: None, fetch: None, input }) => {
                Ok(Transformed::yes(Arc::unwrap_or_clone(input)))
            }
            other => Ok(Transformed::no(other)),
        })?;
        Ok(Transformed::yes(joined.data))
    }
}

fn has_deep_chain(plan: &LogicalPlan) -> DfResult<bool> {
    let mut above = 0;
    let end = plan.dyn_apply_with_subqueries(|node| {
        let LogicalPlan::Projection(projection) = node else {
            above = 0;
            return Ok(TreeNodeRecursion::Continue);
        };
        if above > 0 || matches!(*projection.input, LogicalPlan::Projection(_)) {
            above += deepest(&projection.expr);
        }
        Ok(if above > LEVELS_MAX { TreeNodeRecursion::Stop } else { TreeNodeRecursion::Continue })
    })?;
    Ok(end == TreeNodeRecursion::Stop)
}

fn separate(plan: LogicalPlan) -> DfResult<LogicalPlan> {
    // The levels of the chain that ends at the last visited node, which is the input of the next projection.
    let mut below = 0;
    let separated = plan.dyn_transform_up_with_subqueries(|node| {
        let LogicalPlan::Projection(mut projection) = node else {
            below = 0;
            return Ok(Transformed::no(node));
        };
        let own = deepest(&projection.expr);
        let is_separate = own > 0 && below > 0 && own + below > LEVELS_MAX;
        if is_separate {
            projection.input = Arc::new(LogicalPlan::Limit(Limit { skip: None, fetch: None, input: projection.input }));
            below = 0;
        }
        below += own;
        Ok(Transformed::new_transformed(LogicalPlan::Projection(projection), is_separate))
    })?;
    Ok(separated.data)
}

fn deepest(exprs: &[Expr]) -> usize {
    let (mut most, mut pending) = (0, Vec::from_iter(exprs.iter().map(|expr| (expr, 0))));
    while let Some((expr, above)) = pending.pop() {
        let levels = match expr {
            Expr::Alias(_) | Expr::Column(_) | Expr::Literal(..) => above,
            Expr::Case(_) | Expr::Lambda(_) => above + CASE_LEVELS,
            _ => above + 1,
        };
        most = most.max(levels);
        // The closure never fails.
        let _ = expr.apply_children(|child| {
            pending.push((child, levels));
            Ok(TreeNodeRecursion::Continue)
        });
    }
    most
}
