//! Corrections of DataFusion: what SQL means where its answer is another.
//!
//! ```text
//! statement ─▶ DataFusion's logical plan ─▶ [`corrected`] ─▶ its optimizer
//! ```
//!
//! Each module mends one thing and names what lets it go. All of it works on
//! the plan as it was written, before anything is optimized, so that a query
//! means the same whether it is cut into stages or runs whole.

mod apart;
mod casts;
mod checked_arithmetic;
mod clauses;
mod descriptions;
mod desugar;
mod differences;
mod extracts;
mod extremes;
mod filters;
mod formats;
mod functions;
mod interval_arithmetic;
mod intervals;
mod multisets;
mod names;
mod outputs;
mod overflow;
mod patterns;
mod pivots;
mod quotients;
mod rewrite_expressions;
mod single;
mod subqueries;
mod sums;
mod templates;
mod times;
mod tuples;
mod twins;
mod whole;
mod zone_calls;
mod zones;

use std::sync::Arc;

use datafusion::common::Result as DfResult;
use datafusion::common::tree_node::{TreeNode, TreeNodeRecursion};
use datafusion::execution::registry::FunctionRegistry;
use datafusion::execution::session_state::SessionState;
use datafusion::logical_expr::expr::NullTreatment;
use datafusion::logical_expr::{Expr as PlanExpr, LogicalPlan};

pub(crate) use apart::{ApartExec, KeepApart};
pub(crate) use checked_arithmetic::check_arithmetic;
use desugar::call;
pub(crate) use desugar::reworded;
pub(crate) use filters::PushFilters;
pub(crate) use names::{Tables, has_columns, resolved};
pub(crate) use overflow::{ConstantsFit, failing};
pub(crate) use single::several_rows;
pub(crate) use zones::UTC;

/// Makes the functions of ours known, for planning and for running alike.
pub(crate) fn register(state: &mut SessionState) {
    let functions = [
        zones::at_time_zone(),
        patterns::like_pattern(),
        patterns::similar_pattern(),
        single::only_value(),
        differences::date_diff(),
        descriptions::lengths(),
        intervals::scaled_interval(),
        descriptions::type_names(),
        formats::format(),
        formats::printf(),
        extracts::all_matches(),
    ];
    for function in functions {
        // Registering fails only where functions cannot be registered at all.
        let _ = state.register_udf(function);
    }
    let aggregates = [
        sums::sum(),
        extremes::min(),
        extremes::max(),
        whole::percentile(),
        whole::discrete_percentile(),
        whole::mode(),
    ];
    for function in aggregates {
        let _ = state.register_udaf(function);
    }
    register_quotients(state);
}

/// Makes averages and quotients of decimals exact.
pub(crate) fn register_quotients(state: &mut SessionState) {
    let _ = state.register_udf(quotients::quotient());
    let _ = state.register_udaf(quotients::average());
    let _ = state.register_expr_planner(Arc::new(quotients::Divisions));
}

/// The plan of a query, meaning what the standard says.
pub(crate) fn corrected(plan: LogicalPlan) -> DfResult<LogicalPlan> {
    let plan = multisets::corrected(plan)?;
    let plan = patterns::corrected(plan)?;
    let plan = overflow::corrected(plan)?;
    let plan = times::corrected(plan)?;
    let plan = casts::corrected(plan)?;
    subqueries::corrected(plan)
}

/// Whether a window function of the plan leaves out some of its rows, by
/// FILTER, IGNORE NULLS or DISTINCT: the encoding of a plan does not say so.
pub(crate) fn narrows_windows(plan: &LogicalPlan) -> DfResult<bool> {
    let narrows = |expr: &PlanExpr| match expr {
        PlanExpr::WindowFunction(function) => {
            let params = &function.params;
            params.filter.is_some() || params.distinct || params.null_treatment == Some(NullTreatment::IgnoreNulls)
        }
        _ => false,
    };
    let mut found = false;
    plan.apply_with_subqueries(|node| {
        if let LogicalPlan::Window(window) = node {
            for expr in &window.window_expr {
                found |= expr.exists(|expr| Ok(narrows(expr)))?;
            }
        }
        Ok(TreeNodeRecursion::Continue)
    })?;
    Ok(found)
}
