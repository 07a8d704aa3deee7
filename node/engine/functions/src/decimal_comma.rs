//! Writes a number with a decimal comma, for a text column whose other numbers have one.

use std::sync::Arc;

use arrow::array::{ArrayRef, AsArray, StringViewArray};
use arrow::compute::cast;
use arrow::datatypes::DataType;
use datafusion::common::{Result as DfResult, plan_err};
use datafusion::logical_expr::ScalarUDF;
use shoal_arrow::function_names::DECIMAL_COMMA;

use crate::decimal_floats::nearest_doubles;
use crate::kernel::{ScalarDefinition, argument_type};
use crate::wide_decimals::is_quotient;

/// Values of other types pass unchanged.
pub(crate) fn decimal_comma() -> Arc<ScalarUDF> {
    ScalarDefinition {
        name: DECIMAL_COMMA,
        takes: |types| if types.len() == 1 { Ok(types.to_vec()) } else { plan_err!("{DECIMAL_COMMA} takes a value") },
        gives: |args| Some(argument_type(args, 0)).filter(|of| !of.is_numeric()).unwrap_or(DataType::Utf8View),
        compute,
    }
    .into_function()
}

fn compute(args: &[ArrayRef], to: &DataType) -> DfResult<ArrayRef> {
    let numbers = match args[0].data_type() {
        of if is_quotient(of) => nearest_doubles(&args[0])?,
        of if of.is_numeric() => Arc::clone(&args[0]),
        _ => return Ok(Arc::clone(&args[0])),
    };
    let texts = cast(&numbers, to)?;
    Ok(Arc::new(texts.as_string_view().iter().map(|it| Some(it?.replace('.', ","))).collect::<StringViewArray>()))
}
