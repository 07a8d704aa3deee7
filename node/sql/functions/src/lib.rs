//! Scalar and aggregate functions that add to or replace DataFusion's.
//!
//! [`register`] puts them into a session. The other exports are for the rules and front ends that build calls of them.
//!
//! | subject | modules |
//! |---|---|
//! | times | `at_time_zone`, `calendar`, `clock`, `date_diff`, `date_part`, `date_trunc`, `in_zone`, `interval_sum`, `intervals`, `time_*`, `timestamp_casts`, `window_bounds` |
//! | text | `format`, `length`, `patterns`, `regexp_*`, `string_split`, `text_tools` |
//! | other scalars | `arrow_cast`, `coalesce`, `decimal_*`, `distinct_values`, `flat_key`, `key_hash`, `narrow_sum`, `normalize`, `number_*`, `only_value`, `opaque`, `raise`, `range_key`, `row_hash`, `shared_operand`, `signed_counts`, `size_limit`, `type_of`, `wide_decimals` |
//! | the type of values that share a column | `common_type*` |
//! | aggregates | `avg`, `co_moments`, `collected`, `min_max`, `percentile`, `sum`; over window frames, `sliding` |
//! | `exp`, `sin` and their kin, for the whole program | `c_math` |
//! | random values | [`volatile`] |
//!
//! This crate is internal to Shoal: any release may change its items.

mod arrow_cast;
mod at_time_zone;
mod avg;
mod c_math;
mod calendar;
mod clock;
mod co_moments;
mod coalesce;
mod collected;
mod common_type;
mod common_type_planner;
mod date_diff;
mod date_part;
mod date_trunc;
mod decimal_divide;
mod decimal_floats;
mod decimal_literals;
mod distinct_values;
mod expressions;
mod flat_key;
mod format;
mod in_zone;
mod interval_sum;
mod intervals;
mod kernel;
mod key_hash;
mod length;
mod min_max;
mod narrow_sum;
mod normalize;
mod number_format;
mod number_tools;
mod only_value;
mod opaque;
mod patterns;
mod percentile;
mod raise;
mod range_key;
mod regexp_extract;
mod regexp_iteration;
mod regexp_replace;
mod registry;
mod row_hash;
mod shared_operand;
mod signed_counts;
mod size_limit;
mod sliding;
mod string_split;
mod sum;
mod text_tools;
mod time_arithmetic;
mod time_bucket;
mod time_format;
mod time_spans;
mod timestamp_casts;
mod type_of;
pub mod volatile;
mod wide_decimals;
mod window_bounds;
mod zoned_series;

pub use at_time_zone::UTC;
pub use clock::TIMESTAMP;
pub use co_moments::{CoMoments, moment_ratio};
pub use common_type::{TypedValue, decimal_of, short_decimal, unify_with_exact_literals};
pub use decimal_floats::{
    DOUBLE_DIGITS, float_as_decimal, is_wide_decimal, nearest_double, nearest_doubles, shortest_decimals,
};
pub use expressions::{compared_operands, count_nodes, without_alias};
pub use flat_key::{flat_key, has_flat_key};
pub use in_zone::{add_in_zone, depends_on_zone, in_zone};
pub use interval_sum::with_interval_kernel;
pub use intervals::{INTERVAL, as_interval, is_span, longest_interval, scaled_interval, shortest_interval};
pub use key_hash::key_hash;
pub use min_max::{max, min};
pub use narrow_sum::narrow_sum;
pub use normalize::{comparable_values, normalize, normalize_nan};
pub use only_value::{only_value, several_rows_error};
pub use opaque::opaque;
pub use patterns::{translate_like, translate_similar};
pub use raise::raises_error;
pub use range_key::range_key;
pub use registry::{aggregate_function, register, register_exact_division};
pub use row_hash::{row_hash, sample_mark};
pub use shared_operand::{shared_value, with_value};
pub use size_limit::{limit_all_sizes, with_folding_limit, with_size_limit};
pub use sliding::{FrameAggregator, FrameKind};
pub use timestamp_casts::{TIMESTAMP_CAST, clamped_nanoseconds, exact_microseconds, expand_timestamp_cast, with_unit};
pub use wide_decimals::{STORED_QUOTIENT_SCALE, exact_digits, is_quotient, wide_product, wide_quotient};
pub use window_bounds::{later_by, window_start, window_starts};
