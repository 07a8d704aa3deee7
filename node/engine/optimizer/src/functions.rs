//! Scalar and aggregate functions that add to or replace DataFusion's.

mod at_time_zone;
mod avg;
mod clock;
mod coalesce;
mod collected;
mod date_diff;
mod date_part;
mod date_trunc;
mod decimal_divide;
mod format;
mod intervals;
mod kernel;
mod length;
mod min_max;
mod normalize;
mod only_value;
mod percentile;
mod regexp_extract;
mod regexp_replace;
mod size_limit;
mod sliding;
mod string_split;
mod sum;
mod time_arithmetic;
mod time_bucket;
mod time_format;
mod timestamp_casts;
mod type_of;
mod window_bounds;

pub use at_time_zone::UTC;
pub(crate) use clock::TIMESTAMP;
pub(crate) use intervals::{INTERVAL, as_interval, is_span, longest_interval, scaled_interval, shortest_interval};
pub(crate) use min_max::{max, min};
pub(crate) use normalize::normalize_nan;
pub use normalize::{comparable_values, normalize};
pub(crate) use only_value::only_value;
pub use only_value::several_rows_error;
pub use sliding::FrameAggregator;
pub(crate) use timestamp_casts::{
    TIMESTAMP_CAST, clamped_nanoseconds, exact_microseconds, expand_timestamp_cast, with_unit,
};
pub(crate) use window_bounds::{later_by, window_start, window_starts};

use std::sync::Arc;

use datafusion::execution::registry::FunctionRegistry;
use datafusion::execution::session_state::SessionState;
use datafusion::functions_aggregate::bool_and_or::{bool_and_udaf, bool_or_udaf};
use datafusion::logical_expr::AggregateUDF;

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
        date_part::date_part(),
        date_trunc::date_trunc(),
        time_bucket::time_bucket(),
        time_bucket::date_bin(),
        coalesce::coalesce(),
        string_split::string_split(),
        scaled_interval(),
        as_interval(),
        longest_interval(),
        shortest_interval(),
        timestamp_casts::timestamp_cast(),
        clamped_nanoseconds(),
        exact_microseconds(),
        normalize(),
        normalize_nan(),
        regexp_replace::regexp_replace(),
        type_of::type_names(),
        format::format(),
        format::printf(),
        regexp_extract::first_match(),
        regexp_extract::all_matches(),
    ];
    let families = date_part::epochs().into_iter().chain(time_format::functions()).chain(window_bounds::functions());
    for function in functions.into_iter().chain(families) {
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
    for name in sliding::STATISTICS {
        let _ = state.udaf(name).and_then(|plain| state.register_udaf(sliding::with_sliding_frames(plain)));
    }
    let _ = state.register_expr_planner(Arc::new(time_arithmetic::TimeArithmeticPlanner));
    register_exact_division(state);
    size_limit::limit_sizes(state);
}

/// Returns one of the aggregates that [`register`] replaces, for a front end that builds its calls without a session.
pub fn aggregate_function(name: &str) -> Option<Arc<AggregateUDF>> {
    Some(match name {
        "sum" => sum::sum(),
        "avg" => avg::average(),
        "min" => min(),
        "max" => max(),
        "bool_and" => sliding::with_sliding_frames(bool_and_udaf()),
        "bool_or" => sliding::with_sliding_frames(bool_or_udaf()),
        _ => return None,
    })
}

/// Registers exact averages and division for decimals.
pub fn register_exact_division(state: &mut SessionState) {
    let _ = state.register_udf(decimal_divide::quotient());
    let _ = state.register_udaf(avg::average());
    let _ = state.register_expr_planner(Arc::new(decimal_divide::DecimalDivisionPlanner));
}
