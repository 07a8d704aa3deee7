//! Limits what the calls of an optimized plan make. It runs last, since other rules know functions by their types.
//!
//! ```text
//! before              after
//! upper(a) || b       concatenate(upper(a), b), both within the allowance of a call
//! ```

use datafusion::common::Result as DfResult;
use datafusion::common::tree_node::{Transformed, TransformedResult};
use datafusion::execution::session_state::SessionState;
use datafusion::logical_expr::LogicalPlan;
use shoal_arrow::walk::WalkPlan;
use shoal_functions::{with_folding_limit, with_interval_kernel, with_size_limit};

use super::rewrite_expressions::{rewrite_expressions, rewrite_node};

/// Limits the calls that planning itself would run on ever larger constants.
pub(super) fn analyze(plan: LogicalPlan) -> DfResult<LogicalPlan> {
    rewrite_expressions(plan, |expr, _| Ok(with_folding_limit(expr)))
}

/// Replaces calls by the limited functions of the session in which tasks run, and sums of intervals by kernels.
pub fn with_size_limits(plan: LogicalPlan, limited: &SessionState) -> DfResult<LogicalPlan> {
    let limit = |node: LogicalPlan| match node {
        // A scan only prunes by its filters.
        LogicalPlan::TableScan(_) | LogicalPlan::Unnest(_) | LogicalPlan::Extension(_) => Ok(Transformed::no(node)),
        node => rewrite_node(node, |expr, inputs| {
            with_interval_kernel(expr, inputs).transform_data(|expr| Ok(with_size_limit(expr, limited)))
        }),
    };
    plan.dyn_transform_up_with_subqueries(limit).data()
}
