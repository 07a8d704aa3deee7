//! The list of all functions, and their registration in a session.

use std::sync::Arc;

use datafusion::execution::registry::FunctionRegistry;
use datafusion::execution::session_state::SessionState;
use datafusion::functions_aggregate::bool_and_or::{bool_and_udaf, bool_or_udaf};
use datafusion::logical_expr::AggregateUDF;

use crate::{
    arrow_cast, at_time_zone, avg, coalesce, common_type_planner, date_diff, date_part, date_trunc, decimal_divide,
    decimal_floats, decimal_literals, flat_key, format, in_zone, interval_sum, intervals, key_hash, length, min_max,
    narrow_sum, normalize, number_tools, only_value, opaque, patterns, percentile, raise, range_key, regexp_extract,
    regexp_iteration, regexp_replace, row_hash, shared_operand, signed_counts, size_limit, sliding, string_split, sum,
    text_tools, time_arithmetic, time_bucket, time_format, timestamp_casts, type_of, wide_decimals, window_bounds,
    zoned_series,
};

/// Registers Shoal's functions, for both planning and execution.
pub fn register(state: &mut SessionState) {
    let functions = [
        at_time_zone::at_time_zone(),
        in_zone::in_zone(),
        in_zone::add_in_zone(),
        flat_key::flat_key(),
        key_hash::key_hash(),
        narrow_sum::narrow_sum(),
        row_hash::row_hash(),
        row_hash::sample_mark(),
        patterns::like_pattern(),
        patterns::similar_pattern(),
        only_value::only_value(),
        opaque::opaque(),
        raise::raise(),
        range_key::range_key(),
        date_diff::date_diff(),
        length::lengths(),
        date_part::date_part(),
        date_trunc::date_trunc(),
        time_bucket::time_bucket(),
        time_bucket::bucket_in_zone(),
        time_bucket::date_bin(),
        coalesce::coalesce(),
        string_split::string_split(),
        interval_sum::function(),
        intervals::scaled_interval(),
        intervals::as_interval(),
        intervals::longest_interval(),
        intervals::shortest_interval(),
        timestamp_casts::timestamp_cast(),
        timestamp_casts::clamped_nanoseconds(),
        timestamp_casts::exact_microseconds(),
        normalize::normalize(),
        normalize::normalize_nan(),
        regexp_replace::regexp_replace(),
        regexp_iteration::regexp_count(),
        regexp_iteration::regexp_instr(),
        type_of::type_names(),
        format::format(),
        format::printf(),
        regexp_extract::first_match(),
        regexp_extract::all_matches(),
        decimal_floats::nearest_double(),
        decimal_floats::shortest_decimal(),
        wide_decimals::wide_product(),
        wide_decimals::wide_quotient(),
    ];
    let families = date_part::epochs().into_iter().chain(time_format::functions()).chain(window_bounds::functions());
    for function in
        functions.into_iter().chain(families).chain(text_tools::functions()).chain(number_tools::functions())
    {
        // Registration fails only for a read-only registry.
        let _ = state.register_udf(function);
    }
    let _ = state.register_higher_order_function(shared_operand::function());
    let aggregates = [
        sum::sum(),
        min_max::min(),
        min_max::max(),
        percentile::median(),
        percentile::percentile(),
        percentile::discrete_percentile(),
        percentile::mode(),
    ];
    for function in aggregates.into_iter().chain(sliding::shape_functions()) {
        let _ = state.register_udaf(function);
    }
    for name in zoned_series::NAMES {
        let _ = state.udf(name).and_then(|plain| state.register_udf(zoned_series::with_zones(plain)));
    }
    for name in arrow_cast::NAMES {
        let _ = state.udf(name).and_then(|plain| state.register_udf(arrow_cast::with_depth_limit(plain)));
    }
    for name in sliding::STATISTICS {
        let _ = state.udaf(name).and_then(|plain| state.register_udaf(sliding::with_sliding_frames(plain)));
    }
    let _ = state.register_expr_planner(Arc::new(common_type_planner::CommonTypePlanner));
    let _ = state.register_expr_planner(Arc::new(time_arithmetic::TimeArithmeticPlanner));
    let _ = state.register_expr_planner(Arc::new(decimal_literals::DecimalLiteralPlanner));
    let _ = state.register_expr_planner(Arc::new(signed_counts::SignedCountPlanner));
    register_exact_division(state);
    size_limit::limit_sizes(state);
}

/// Returns one of the aggregates that [`register`] replaces, for a front end that builds its calls without a session.
pub fn aggregate_function(name: &str) -> Option<Arc<AggregateUDF>> {
    Some(match name {
        "sum" => sum::sum(),
        "avg" => avg::average(),
        "min" => min_max::min(),
        "max" => min_max::max(),
        "bool_and" => sliding::with_sliding_frames(bool_and_udaf()),
        "bool_or" => sliding::with_sliding_frames(bool_or_udaf()),
        _ => return None,
    })
}

/// Registers exact averages and division for decimals.
pub fn register_exact_division(state: &mut SessionState) {
    let _ = state.register_udf(decimal_divide::quotient());
    let _ = state.register_udf(decimal_divide::float_quotient());
    let _ = state.register_udf(decimal_divide::whole_quotient());
    let _ = state.register_udaf(avg::average());
    let _ = state.register_expr_planner(Arc::new(decimal_divide::DecimalDivisionPlanner));
}
