//! Brings the options of CSV and JSON from a call to its kernel.

use arrow::array::AsArray;
use arrow::compute::cast;
use arrow::datatypes::DataType;
use datafusion::common::{Result, internal_datafusion_err};
use datafusion::logical_expr::{Expr, lit};
use shoal_spark_plan::{FormatOptions, SparkType};

use crate::collections::nullable;
use crate::{FunctionCall, error};

/// Reads the options in an argument, if it is there.
pub(crate) fn options_at(call: &FunctionCall<'_>, index: usize) -> Result<FormatOptions> {
    let Some(given) = call.arguments.get(index) else { return Ok(FormatOptions::new()) };
    let map = given.evaluate().filter(|_| matches!(given.data_type, SparkType::Map { .. }));
    let map =
        map.ok_or_else(|| error("INVALID_OPTIONS.NON_MAP_FUNCTION", "The options must be a constant `map()`."))?;
    let entries = map.to_array()?.as_map().value(0);
    let (names, values) =
        (cast(entries.column(0), &DataType::Utf8View)?, cast(entries.column(1), &DataType::Utf8View)?);
    if !names.is_empty() && nullable(&given.data_type) != SparkType::map(SparkType::String, SparkType::String) {
        return Err(error("INVALID_OPTIONS.NON_STRING_TYPE", "The names and values of options must be strings."));
    }
    let entries = names.as_string_view().iter().zip(values.as_string_view());
    Ok(entries.filter_map(|(name, value)| Some((name?.to_lowercase(), value?.to_owned()))).collect())
}

pub(crate) fn encode_options(options: &FormatOptions) -> Expr {
    lit(serde_json::Value::from_iter(options.clone()).to_string())
}

pub(crate) fn decode_options(encoded: &str) -> Result<FormatOptions> {
    serde_json::from_str(encoded).map_err(|error| internal_datafusion_err!("the options of a kernel: {error}"))
}
