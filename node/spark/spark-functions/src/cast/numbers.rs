//! Casts from and to numbers, except for text.
//!
//! An integer, a boolean and a timestamp are all decimals here: a timestamp is seconds with a scale of six.

use std::sync::Arc;

use arrow::array::{ArrayRef, AsArray, BooleanArray, Decimal128Array, Float32Array, Float64Array, Int64Array};
use arrow::datatypes::{DataType, Decimal128Type, Float64Type, Int64Type};
use datafusion::common::{DataFusionError, Result};
use shoal_spark_plan::SparkType;

use super::arrays::{CastStep, with_layout};
use super::{decimal_text, double_text, parse_decimal};
use crate::error;

const TIMESTAMP_SCALE: i8 = 6;

pub(super) fn cast(array: &ArrayRef, step: &CastStep<'_>) -> Result<ArrayRef> {
    let integers = || {
        Ok::<_, DataFusionError>(with_layout(array, &DataType::Int64)?.as_primitive::<Int64Type>().unary(i128::from))
    };
    match step.from {
        SparkType::Float | SparkType::Double => {
            cast_doubles(with_layout(array, &DataType::Float64)?.as_primitive::<Float64Type>(), step)
        }
        SparkType::Decimal { scale, .. } => cast_decimals(array.as_primitive::<Decimal128Type>(), scale, step),
        SparkType::Timestamp => cast_decimals(&integers()?, TIMESTAMP_SCALE, step),
        SparkType::Boolean | SparkType::Byte | SparkType::Short | SparkType::Integer | SparkType::Long => {
            cast_decimals(&integers()?, 0, step)
        }
        _ => step.impossible(),
    }
}

fn cast_decimals(values: &Decimal128Array, scale: i8, step: &CastStep<'_>) -> Result<ArrayRef> {
    let overflow = |value| step.overflow(&decimal_text(value, scale));
    let Some(unit) = power_of_ten(scale.into()) else { return step.impossible() };
    Ok(match step.to {
        SparkType::Boolean => Arc::new(BooleanArray::from_unary(values, |value| value != 0)),
        SparkType::Double => Arc::new(values.unary::<_, Float64Type>(|value| double_of_decimal(value, scale))),
        SparkType::Float => {
            let float = |value: i128| format!("{value}e-{scale}").parse().ok();
            Arc::new(values.iter().map(|value| float(value?)).collect::<Float32Array>())
        }
        SparkType::Decimal { precision, scale: to } => {
            let convert = |value| within(rescale(value, scale, to)?, precision);
            let failure = |value| out_of_range(&decimal_text(value, scale), precision, to);
            let values: Decimal128Array = step.each(values, convert, failure)?;
            Arc::new(values.with_precision_and_scale(precision, to)?)
        }
        SparkType::Timestamp => {
            let micros = |value: i128| match power_of_ten((scale - TIMESTAMP_SCALE).into()) {
                Some(excess) => i64::try_from(value / excess).ok(),
                None => rescale(value, scale, TIMESTAMP_SCALE)?.try_into().ok(),
            };
            with_layout(&step.each::<_, _, Int64Array>(values, micros, overflow)?, &step.to.to_arrow())?
        }
        _ => {
            let (least, most) = bounds(step)?;
            let whole = |value: i128| match step.from {
                _ if scale == 0 => value,
                SparkType::Timestamp => value.div_euclid(unit),
                _ => value / unit,
            };
            let convert = |value| i64::try_from(whole(value)).ok().filter(|whole| (least..=most).contains(whole));
            with_layout(&step.each::<_, _, Int64Array>(values, convert, overflow)?, &step.to.to_arrow())?
        }
    })
}

fn cast_doubles(values: &Float64Array, step: &CastStep<'_>) -> Result<ArrayRef> {
    let truncate = |value: f64, (least, most): (i64, i64)| {
        (value.floor() <= most as f64 && value.ceil() >= least as f64).then_some(value as i64)
    };
    let overflow = |value| step.overflow(&double_text(value));
    match step.to {
        SparkType::Boolean => Ok(Arc::new(BooleanArray::from_unary(values, |value| value != 0.0))),
        SparkType::Float | SparkType::Double => with_layout(values, &step.to.to_arrow()),
        SparkType::Decimal { precision, scale } => {
            let finite = values.iter().map(|value| value.filter(|value| value.is_finite()));
            let convert = |value| within(decimal_of_double(value, scale)?, precision);
            let values: Decimal128Array =
                step.each(finite, convert, |value| out_of_range(&double_text(value), precision, scale))?;
            Ok(Arc::new(values.with_precision_and_scale(precision, scale)?))
        }
        SparkType::Timestamp => {
            let failure =
                |value: f64| if value.is_finite() { overflow(value) } else { step.malformed(&double_text(value)) };
            let micros: Int64Array = step.each(values, |value| truncate(value * 1e6, (i64::MIN, i64::MAX)), failure)?;
            with_layout(&micros, &step.to.to_arrow())
        }
        _ => {
            let bounds = bounds(step)?;
            let wholes: Int64Array = step.each(values, |value| truncate(value, bounds), overflow)?;
            with_layout(&wholes, &step.to.to_arrow())
        }
    }
}

fn bounds(step: &CastStep<'_>) -> Result<(i64, i64)> {
    let most = match step.to {
        SparkType::Byte => i8::MAX.into(),
        SparkType::Short => i16::MAX.into(),
        SparkType::Integer => i32::MAX.into(),
        SparkType::Long => i64::MAX,
        _ => return step.impossible(),
    };
    Ok((-most - 1, most))
}

/// Returns `None` for an exponent below 0 or above 38.
pub(crate) fn power_of_ten(exponent: i32) -> Option<i128> {
    static POWERS: [i128; 39] = {
        let (mut powers, mut at) = ([1; 39], 1);
        while at < powers.len() {
            powers[at] = powers[at - 1] * 10;
            at += 1;
        }
        powers
    };
    POWERS.get(usize::try_from(exponent).ok()?).copied()
}

/// Changes the scale of a decimal. A half is rounded away from zero.
pub fn rescale(value: i128, from: i8, to: i8) -> Option<i128> {
    let gained = i32::from(to) - i32::from(from);
    let unit = power_of_ten(gained.abs())?;
    if gained >= 0 {
        return value.checked_mul(unit);
    }
    Some(value / unit + if (value % unit).abs() >= unit / 2 { value.signum() } else { 0 })
}

pub(super) fn within(value: i128, precision: u8) -> Option<i128> {
    (value.checked_abs()? < power_of_ten(precision.into())?).then_some(value)
}

/// Returns the nearest double.
fn double_of_decimal(value: i128, scale: i8) -> f64 {
    match power_of_ten(scale.into()) {
        Some(1) => value as f64,
        // Both are exact as doubles.
        Some(unit) if scale <= 22 && value.unsigned_abs() <= 1 << 53 => value as f64 / unit as f64,
        _ => format!("{value}e{}", -i32::from(scale)).parse().unwrap_or(f64::NAN),
    }
}

/// Rounds the digits that a double is printed with, as Spark does: 1.005 becomes 1.01.
fn decimal_of_double(value: f64, scale: i8) -> Option<i128> {
    parse_decimal(&format!("{value:e}"), scale)
}

pub(crate) fn out_of_range(value: &str, precision: u8, scale: i8) -> DataFusionError {
    let what = format!("{value:.200} cannot be represented as Decimal({precision}, {scale}).");
    error("NUMERIC_VALUE_OUT_OF_RANGE.WITH_SUGGESTION", what)
}
