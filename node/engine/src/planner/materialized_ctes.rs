//! Runs a materialized CTE as a stage of its own, which all its uses read.
//!
//! ```text
//! before                         after
//! MaterializedCteExec            stage 0: body
//!   body                         stage 1: UnionExec
//!   UnionExec                               ExchangeReadExec: stage 0
//!     MaterializedCteScanExec               ExchangeReadExec: stage 0
//!     MaterializedCteScanExec
//! ```

use std::collections::BTreeSet;
use std::sync::Arc;

use datafusion::common::Result as DfResult;
use datafusion::common::tree_node::{TreeNode, TreeNodeRecursion};
use datafusion::logical_expr::{Expr, LogicalPlan, MaterializedCtePlan};
use datafusion::physical_plan::ExecutionPlan;
use shoal_types::StageId;

/// The body of a CTE while a plan is cut. It becomes a stage at its first use, so an unused one never runs.
#[derive(Clone)]
pub(super) enum CteBody {
    Uncut(Arc<dyn ExecutionPlan>),
    Stage { producer: StageId, partitions: usize },
}

/// Whether a scalar subquery reads a materialized CTE from outside. As a job of its own, it could not.
pub(super) fn is_read_by_scalar_subquery(plan: &LogicalPlan) -> DfResult<bool> {
    let mut found = false;
    plan.apply_with_subqueries(|node| {
        node.apply_expressions(|expr| {
            found |= expr.exists(|expr| match expr {
                Expr::ScalarSubquery(subquery) => reads_outer_cte(&subquery.subquery),
                _ => Ok(false),
            })?;
            Ok(TreeNodeRecursion::Continue)
        })
    })?;
    Ok(found)
}

fn reads_outer_cte(plan: &LogicalPlan) -> DfResult<bool> {
    let (mut declared, mut read) = (BTreeSet::new(), BTreeSet::new());
    plan.apply_with_subqueries(|node| {
        match node {
            LogicalPlan::MaterializedCte(MaterializedCtePlan::Cte(cte)) => declared.insert(cte.id),
            LogicalPlan::MaterializedCte(MaterializedCtePlan::Scan(scan)) => read.insert(scan.id),
            _ => false,
        };
        Ok(TreeNodeRecursion::Continue)
    })?;
    Ok(!read.is_subset(&declared))
}
