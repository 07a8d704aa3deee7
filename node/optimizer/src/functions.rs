//! Scalar and aggregate functions that add to or replace DataFusion's.

mod at_time_zone;
mod avg;
mod date_diff;
mod decimal_divide;
mod format;
mod length;
mod min_max;
mod only_value;
mod percentile;
mod regexp_extract_all;
mod scaled_interval;
mod sum;
mod type_of;

pub use at_time_zone::UTC;
pub(crate) use only_value::only_value;
pub use only_value::several_rows_error;

use std::sync::Arc;

use datafusion::execution::registry::FunctionRegistry;
use datafusion::execution::session_state::SessionState;

use crate::analyzer::{like_pattern, similar_pattern};

/// Registers Shoal's functions, for both planning and execution.
pub fn register(state: &mut SessionState) {
    let functions = [
        at_time_zone::at_time_zone(),
        like_pattern(),
        similar_pattern(),
        only_value::only_value(),
        date_diff::date_diff(),
        length::lengths(),
        scaled_interval::scaled_interval(),
        type_of::type_names(),
        format::format(),
        format::printf(),
        regexp_extract_all::all_matches(),
    ];
    for function in functions {
        // Registration fails only for a read-only registry.
        let _ = state.register_udf(function);
    }
    let aggregates = [
        sum::sum(),
        min_max::min(),
        min_max::max(),
        percentile::percentile(),
        percentile::discrete_percentile(),
        percentile::mode(),
    ];
    for function in aggregates {
        let _ = state.register_udaf(function);
    }
    register_exact_division(state);
}

/// Registers exact averages and division for decimals.
pub fn register_exact_division(state: &mut SessionState) {
    let _ = state.register_udf(decimal_divide::quotient());
    let _ = state.register_udaf(avg::average());
    let _ = state.register_expr_planner(Arc::new(decimal_divide::DecimalDivisionPlanner));
}
