//! Corrects logical plans where DataFusion's result differs from standard SQL.
//!
//! ```text
//! statement ─▶ DataFusion's logical plan ─▶ analyze ─▶ its optimizer
//! ```
//!
//! Each module corrects one behaviour and names the upstream issue, if there is one. [`analyze`]
//! runs before optimization, so a query means the same in a staged plan and in a single-task plan.

mod checked_arithmetic;
mod compare_floats;
mod compare_intervals;
mod conversions;
mod count_nested;
mod decorrelate;
mod intersect_except_all;
mod keep_order;
mod lateral_unnest;
mod like_patterns;
mod nan_arguments;
mod nan_constants;
mod null_offsets;
mod operands;
mod overflow;
mod planning_budget;
mod raising_terms;
mod range_frames;
mod range_overflow;
mod rewrite_expressions;
mod round_casts;
mod session_zone;
mod short_circuit;
mod size_limits;
mod time_texts;
mod time_units;
mod try_casts;

pub use checked_arithmetic::check_arithmetic;
pub use compare_floats::CompareFloats;
pub use conversions::convert_types;
pub use nan_constants::NormalizeInlinedNans;
pub use overflow::{CheckConstantOverflow, fail_on_overflow};
pub use rewrite_expressions::rewrite_expressions;
pub use session_zone::{compute_in_zone, show_in_zone};
pub(crate) use short_circuit::can_fail;
pub use size_limits::with_size_limits;
pub use time_texts::cast_time_texts;

use datafusion::common::Result as DfResult;
use datafusion::logical_expr::LogicalPlan;

use self::planning_budget::within_budget;

/// Applies the analyzer rules to an unoptimized plan.
pub fn analyze(plan: LogicalPlan) -> DfResult<LogicalPlan> {
    let plan = convert_types(within_budget(plan)?)?;
    let plan = lateral_unnest::analyze(plan)?;
    let plan = keep_order::analyze(plan)?;
    let plan = intersect_except_all::analyze(plan)?;
    let plan = raising_terms::analyze(plan)?;
    let plan = like_patterns::analyze(plan)?;
    let plan = overflow::analyze(plan)?;
    let plan = time_units::analyze(plan)?;
    let plan = range_frames::analyze(plan)?;
    let plan = null_offsets::analyze(plan)?;
    let plan = compare_intervals::analyze(plan)?;
    let plan = nan_constants::analyze(plan)?;
    let plan = round_casts::analyze(plan)?;
    let plan = try_casts::analyze(plan)?;
    let plan = range_overflow::analyze(plan)?;
    size_limits::analyze(within_budget(decorrelate::analyze(plan)?)?)
}

/// Applies only the rules that do not depend on a dialect, for a front end that has its own casts and order of rows.
pub fn analyze_without_dialect(plan: LogicalPlan) -> DfResult<LogicalPlan> {
    let plan = lateral_unnest::analyze(within_budget(plan)?)?;
    let plan = intersect_except_all::analyze(plan)?;
    let plan = overflow::analyze(plan)?;
    let plan = nan_constants::analyze(plan)?;
    let plan = try_casts::analyze(plan)?;
    let plan = range_overflow::analyze(plan)?;
    size_limits::analyze(within_budget(decorrelate::analyze(plan)?)?)
}
