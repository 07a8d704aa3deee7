//! Rewrites the syntax of other dialects into syntax that DataFusion plans correctly.

mod at_time_zone;
mod clauses;
mod default_frames;
mod duplicate_aggregates;
mod exact_numbers;
mod function_macros;
mod interval_arithmetic;
mod json_rows;
mod output_names;
mod pivot;
mod row_comparisons;
mod table_functions;
mod time_formats;
mod timestamps;
mod tuple_in;
mod volatile_calls;
mod window_macros;
mod yielding_macros;

use datafusion::sql::parser::Statement;
use shoal_types::Result;

pub(crate) use self::duplicate_aggregates::is_aggregate;
pub(crate) use self::exact_numbers::{as_decimal, number_literal, with_point};
pub(crate) use self::function_macros::{RULES, array_of_rows, unit_as_text};
pub(crate) use self::interval_arithmetic::unwrap_counts;
pub(crate) use self::json_rows::makes_rows_of_text;
pub(crate) use self::output_names::name_outputs;
pub(crate) use self::row_comparisons::values as row_values;
pub(crate) use self::yielding_macros::{OTHER_NAMES, YIELDING_RULES};

pub(crate) use table_functions::{SERIES_COLUMN, series};

/// Rewrites a statement into syntax that DataFusion plans correctly, or refuses what it would ignore.
pub fn desugar(statement: &mut Statement) -> Result<()> {
    function_macros::desugar(statement)?;
    clauses::desugar(statement)?;
    at_time_zone::desugar(statement);
    exact_numbers::desugar(statement);
    volatile_calls::desugar(statement)?;
    duplicate_aggregates::desugar(statement);
    default_frames::desugar(statement)
}
