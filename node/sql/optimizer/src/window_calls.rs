//! Moves all that a window call means into its function and its arguments.
//!
//! ```text
//! before:  sum(x) FILTER (WHERE c) OVER w    lag(x) IGNORE NULLS OVER w
//! after:   Filtered(sum)(x, c) OVER w        Explicit(lag, ignoring NULLs)(x) OVER w
//! ```
//!
//! DataFusion's physical window expressions keep three things to themselves: the filter, `IGNORE NULLS`, and whether
//! its optimizer has reversed the call. Nobody else can read them, and the encoding of a plan loses them.

mod explicit;
mod filtered;

pub use explicit::ExplicitWindowFunction;
pub use filtered::FilteredAggregate;

use datafusion::common::Result as DfResult;
use datafusion::common::tree_node::{Transformed, TransformedResult};
use datafusion::logical_expr::expr::NullTreatment;
use datafusion::logical_expr::expr_rewriter::NamePreserver;
use datafusion::logical_expr::{Expr, LogicalPlan, ReversedUDAF, WindowFunctionDefinition, lit};
use shoal_arrow::walk::{Walk, WalkPlan};

/// The aggregates whose frames DataFusion may reverse to save a sort. It would also reverse the items of `array_agg`,
/// and give `bit_and` a sliding frame, which that refuses. So all others get the wrapper, which prevents it.
const REVERSIBLE: [&str; 5] = ["avg", "count", "max", "min", "sum"];

/// Rewrites the window calls of an optimized plan.
pub fn with_explicit_window_calls(plan: LogicalPlan) -> DfResult<LogicalPlan> {
    plan.dyn_transform_up_with_subqueries(|node| {
        if !matches!(node, LogicalPlan::Window(_)) {
            return Ok(Transformed::no(node));
        }
        let names = NamePreserver::new(&node);
        node.dyn_map_expressions(|call| {
            let name = names.save(&call);
            Ok(call.transform_up(rewrite_call)?.update_data(|call| name.restore(call)))
        })
    })
    .data()
}

fn rewrite_call(mut expr: Expr) -> DfResult<Transformed<Expr>> {
    let Expr::WindowFunction(call) = &mut expr else { return Ok(Transformed::no(expr)) };
    let params = &mut call.params;
    match &mut call.fun {
        WindowFunctionDefinition::AggregateUDF(function) => {
            let is_reversible = !params.distinct && REVERSIBLE.contains(&function.name());
            let needs_wrapper = !is_reversible && !matches!(function.reverse_udf(), ReversedUDAF::NotSupported);
            if let Some(filter) = params.filter.take().map(|it| *it).or(needs_wrapper.then(|| lit(true))) {
                params.args.push(filter);
                *function = FilteredAggregate::wrap(function.clone(), is_reversible);
            }
        }
        WindowFunctionDefinition::WindowUDF(function) => {
            let ignores_nulls = params.null_treatment == Some(NullTreatment::IgnoreNulls);
            *function = ExplicitWindowFunction::over(function.clone(), ignores_nulls);
        }
    }
    Ok(Transformed::yes(expr))
}
