//! Converts between decimals and floats by their digits, so that 8.37 stays 8.37.
//!
//! Arrow multiplies or divides by a power of ten as floats. With more than 15 digits, that is off in the last ones.

use std::sync::Arc;

use arrow::array::{ArrayRef, AsArray, Decimal128Array, Float64Array, StringArray};
use arrow::compute::{CastOptions, cast, cast_with_options};
use arrow::datatypes::{DataType, Decimal128Type, Decimal256Type, Float32Type, Float64Type};
use arrow::error::ArrowError;
use datafusion::common::{Result as DfResult, ScalarValue};
use datafusion::logical_expr::{Expr, ScalarUDF, lit};
use shoal_arrow::error::external;
use shoal_arrow::type_names::sql_type_name;
use shoal_types::{Error, ErrorCode};

use crate::kernel::{ScalarDefinition, argument_type};

/// A DOUBLE holds every decimal of so many digits.
pub const DOUBLE_DIGITS: u8 = 15;

/// The largest power of ten that a DOUBLE holds exactly.
const EXACT_POWER_MAX: i8 = 22;

/// Whether Arrow's cast of this type to DOUBLE may miss the nearest one.
pub fn is_wide_decimal(of: &DataType) -> bool {
    matches!(of, DataType::Decimal128(digits, 1..) | DataType::Decimal256(digits, 1..) if *digits > DOUBLE_DIGITS)
}

pub fn nearest_double() -> Arc<ScalarUDF> {
    let compute = |args: &[ArrayRef], _: &DataType| Ok(nearest_doubles(&args[0])?);
    ScalarDefinition {
        name: "__nearest_double",
        takes: |types| Ok(types.to_vec()),
        gives: |_| DataType::Float64,
        compute,
    }
    .into_function()
}

/// Returns the DOUBLE that is nearest to each number.
pub fn nearest_doubles(values: &ArrayRef) -> Result<ArrayRef, ArrowError> {
    let by_digits =
        |digits: &dyn std::fmt::Display, scale: i8| format!("{digits}e-{scale}").parse().unwrap_or(f64::NAN);
    let doubles: Float64Array = match *values.data_type() {
        DataType::Decimal128(_, scale @ 1..) => values.as_primitive::<Decimal128Type>().unary(|digits| {
            match digits.unsigned_abs() <= 1 << f64::MANTISSA_DIGITS && scale <= EXACT_POWER_MAX {
                true => digits as f64 / 10_i128.pow(scale.unsigned_abs().into()) as f64,
                false => by_digits(&digits, scale),
            }
        }),
        DataType::Decimal256(_, scale @ 1..) => {
            values.as_primitive::<Decimal256Type>().unary(|it| by_digits(&it, scale))
        }
        _ => return cast(values, &DataType::Float64),
    };
    Ok(Arc::new(doubles))
}

/// Converts a float to a decimal type by its shortest digits.
pub fn float_as_decimal(float: Expr, to: &DataType) -> DfResult<Expr> {
    Ok(shortest_decimal().call(vec![float, lit(ScalarValue::try_from(to)?)]))
}

pub(crate) fn shortest_decimal() -> Arc<ScalarUDF> {
    let compute = |args: &[ArrayRef], to: &DataType| {
        shortest_decimals(&args[0], to).map_err(|_| {
            let what = format!("a result is too large for its type: a float does not fit {}", sql_type_name(to));
            external(
                Error::invalid(what, "beside a DECIMAL a float becomes one; cast the DECIMAL to DOUBLE instead")
                    .with_code(ErrorCode::Overflow),
            )
        })
    };
    let takes = |types: &[DataType]| Ok(types.to_vec());
    ScalarDefinition { name: "__shortest_decimal", takes, gives: |args| argument_type(args, 1), compute }
        .into_function()
}

/// Converts floats to decimals by their shortest digits, so that 1.255 rounds up as it does on paper.
pub fn shortest_decimals(floats: &ArrayRef, to: &DataType) -> Result<ArrayRef, ArrowError> {
    let digits: StringArray = match floats.data_type() {
        DataType::Float32 => floats.as_primitive::<Float32Type>().iter().map(|it| Some(it?.to_string())).collect(),
        _ => {
            let doubles = cast(floats, &DataType::Float64)?;
            let doubles = doubles.as_primitive::<Float64Type>();
            if let Some(decimals) = short_decimals(doubles, to) {
                return Ok(Arc::new(decimals));
            }
            doubles.iter().map(|it| Some(it?.to_string())).collect()
        }
    };
    cast_with_options(&digits, to, &CastOptions { safe: false, ..CastOptions::default() })
}

/// Converts doubles without printing them, if all have at most four places, as prices do.
fn short_decimals(doubles: &Float64Array, to: &DataType) -> Option<Decimal128Array> {
    let DataType::Decimal128(precision, scale @ 4..) = *to else { return None };
    let factor = 10_i128.pow(u32::from(scale.unsigned_abs()) - 4);
    let short = |double: f64| {
        let digits = (double * 1e4).round();
        (digits.abs() < 1e15 && digits / 1e4 == double)
            .then(|| (digits as i128).checked_mul(factor))
            .flatten()
            .ok_or(())
    };
    let decimals: Decimal128Array = doubles.try_unary(short).ok()?;
    let decimals = decimals.with_data_type(to.clone());
    decimals.validate_decimal_precision(precision).ok().map(|()| decimals)
}
