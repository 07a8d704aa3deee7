//! Corrections of DataFusion: what SQL means where its answer is another.
//!
//! ```text
//! statement ─▶ DataFusion's logical plan ─▶ [`analyze`] ─▶ its optimizer
//! ```
//!
//! Each module mends one thing and names what lets it go. All of it works on
//! the plan as it was written, before anything is optimized, so that a query
//! means the same whether it is cut into stages or runs whole.

mod checked_arithmetic;
mod compare_times;
mod decorrelate;
mod intersect_except_all;
mod like_patterns;
mod overflow;
mod rewrite_expressions;
mod round_casts;

pub use checked_arithmetic::check_arithmetic;
pub(crate) use like_patterns::{like_pattern, similar_pattern};
pub use overflow::{CheckConstantOverflow, fail_on_overflow};

use datafusion::common::Result as DfResult;
use datafusion::logical_expr::LogicalPlan;

/// The plan of a query, meaning what the standard says.
pub fn analyze(plan: LogicalPlan) -> DfResult<LogicalPlan> {
    let plan = intersect_except_all::analyze(plan)?;
    let plan = like_patterns::analyze(plan)?;
    let plan = overflow::analyze(plan)?;
    let plan = compare_times::analyze(plan)?;
    let plan = round_casts::analyze(plan)?;
    decorrelate::analyze(plan)
}
