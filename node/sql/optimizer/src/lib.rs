//! The plan rules that Shoal adds to DataFusion.
//!
//! Analyzer rules decide what a query means: they correct DataFusion where its result differs from
//! standard SQL. Optimizer rules decide how fast it runs. The crate knows nothing of stages or
//! peers.
//!
//! ```text
//! logical plan ─▶ analyze ─▶ logical optimizer ─▶ physical optimizer
//!                            (JoinOrder)          (PushFilters)
//! ```
//!
//! | module | job |
//! |---|---|
//! | `analyzer` | corrects logical plans; see [`analyze`] |
//! | `barriers` | keeps conditions away from rows that are gone; see [`BARRIER_COLUMN`] |
//! | `bounded_inlining` | keeps filters from growing as they move down; see [`BoundedInlining`] |
//! | `bounded_merging` | keeps merged projections shallow; see [`BoundedMerging`] |
//! | `columnless_terms` | keeps constant conditions above totals |
//! | `field_access` | plans `s.field` and `m[key]`; see [`FieldAccessPlanner`] |
//! | `functional_dependencies` | removes false keys of aggregates; see [`CorrectDependencies`] |
//! | `join_order` | reorders joins by estimated cost; see [`JoinOrder`] |
//! | `lambda_variables` | keeps the variables of lambdas apart from columns; see [`RenumberLambdaVariables`] |
//! | `long_conditions` | keeps planning fast for long filters; see [`ReshapeLongConditions`] |
//! | `merged_rows` | types the columns of set operations and `VALUES`; see [`MergedRowsPlanner`] |
//! | `nested_expressions` | keeps nested expressions from doubling; see [`BoundNestedExpressions`] |
//! | `push_filters` | pushes filters into scans where that is safe; see [`PushFilters`] |
//! | `samples` | plans `TABLESAMPLE`; see [`expand_samples`] |
//! | `shared_rows` | computes rows once for several readers; see [`SharedRows`] |
//! | `sort_unions` | sorts a union whose order DataFusion cannot derive; see [`SortUnions`] |
//! | `time_windows` | plans `TUMBLE`, `HOP` and `SESSION`; see [`expand_time_windows`] |
//! | `window_calls` | makes window calls encodable; see [`with_explicit_window_calls`] |
//!
//! The functions that these rules call are in `shoal-functions`.
//!
//! This crate is internal to Shoal: any release may change its items.

mod analyzer;
mod barriers;
mod bounded_inlining;
mod bounded_merging;
mod columnless_terms;
mod field_access;
mod functional_dependencies;
pub mod internals;
mod join_order;
mod lambda_variables;
mod long_conditions;
mod merged_rows;
mod nested_expressions;
mod push_filters;
mod samples;
mod shared_rows;
mod sort_unions;
mod time_windows;
mod window_calls;

pub use analyzer::{
    CheckConstantOverflow, CompareFloats, NormalizeInlinedNans, analyze, analyze_without_dialect, cast_time_texts,
    check_arithmetic, compute_in_zone, convert_types, fail_on_overflow, rewrite_expressions, show_in_zone,
    with_size_limits,
};
pub use barriers::BARRIER_COLUMN;
pub use bounded_inlining::BoundedInlining;
pub use bounded_merging::BoundedMerging;
pub use field_access::FieldAccessPlanner;
pub use functional_dependencies::CorrectDependencies;
pub use join_order::JoinOrder;
pub use lambda_variables::RenumberLambdaVariables;
pub use long_conditions::ReshapeLongConditions;
pub use merged_rows::MergedRowsPlanner;
pub use nested_expressions::{BoundNestedExpressions, with_typing_barriers};
pub use push_filters::PushFilters;
pub use samples::{expand_samples, hash_sampled_rows};
pub use shared_rows::SharedRows;
pub use shoal_functions::{
    FrameAggregator, FrameKind, STORED_QUOTIENT_SCALE, UTC, add_in_zone, aggregate_function, as_interval,
    clamped_nanoseconds, comparable_values, compared_operands, depends_on_zone, exact_digits, is_quotient,
    is_wide_decimal, key_hash, later_by, limit_all_sizes, max, min, narrow_sum, nearest_double, nearest_doubles,
    normalize, register, register_exact_division, several_rows_error, shortest_decimals, volatile, wide_product,
    wide_quotient, window_start, without_alias,
};
pub use sort_unions::SortUnions;
pub use time_windows::{TimeWindow, WindowShape, expand_time_windows, join_intervals, with_columns};
pub use window_calls::{ExplicitWindowFunction, FilteredAggregate, with_explicit_window_calls};
