//! The casts that give other values with ANSI mode off. The remaining ones give NULL where ANSI mode fails.

use std::sync::Arc;

use arrow::array::{ArrayRef, AsArray, BinaryArray, Int64Array, StringViewArray, new_null_array};
use arrow::datatypes::{DataType, Decimal128Type, Float64Type, Int64Type};
use datafusion::common::Result;
use shoal_spark_plan::SparkType::{self, *};
use shoal_spark_plan::StructField;

use super::arrays::with_layout;
use super::parse::{parse_long, trim};
use super::{CastMode, cast_array, decimal_text, power_of_ten};
use crate::datetime::MICROS_PER_SECOND;

/// Whether only this mode has a cast.
pub(super) fn is_added(from: &SparkType, to: &SparkType) -> bool {
    match (from, to) {
        (Date | Timestamp, Boolean) | (Boolean, Timestamp) => true,
        (Date, to) => to.is_numeric(),
        (from, Binary) => from.is_integral(),
        _ => false,
    }
}

/// Returns `None` for a cast that is like `try_cast`.
pub(super) fn cast(array: &ArrayRef, from: &SparkType, to: &SparkType, zone: &str) -> Result<Option<ArrayRef>> {
    let target = to.to_arrow();
    let longs = || with_layout(array, &DataType::Int64).map(|longs| longs.as_primitive::<Int64Type>().clone());
    let doubles = || with_layout(array, &DataType::Float64).map(|it| it.as_primitive::<Float64Type>().clone());
    let strictly = |array: &ArrayRef| cast_array(array, &target, CastMode::Ansi, zone).map(Some);
    let counts: Int64Array = match (from, to) {
        (Date | Timestamp | TimestampNtz, Timestamp | TimestampNtz) | (String, YearMonthInterval | DayTimeInterval) => {
            return strictly(array);
        }
        (Date, _) if is_added(from, to) => return Ok(Some(new_null_array(&target, array.len()))),
        (Decimal { scale, .. }, String) => {
            let texts = array.as_primitive::<Decimal128Type>().iter().map(|value| Some(scientific(value?, *scale)));
            return Ok(Some(Arc::new(texts.collect::<StringViewArray>())));
        }
        (Array { .. } | Map { .. } | Struct(_), String) => {
            return strictly(&cast_array(array, &with_text_for_decimals(from).to_arrow(), CastMode::Legacy, zone)?);
        }
        (_, Binary) if from.is_integral() => {
            let (longs, unused) = (longs()?, unused_bits(&from.to_arrow()) / 8);
            let bytes = longs.iter().map(|value| Some(value?.to_be_bytes()[unused..].to_vec()));
            return Ok(Some(Arc::new(bytes.collect::<BinaryArray>())));
        }
        (Timestamp, Boolean) | (Boolean, Timestamp) => longs()?,
        (Float | Double, Timestamp) => doubles()?.unary_opt(|value| value.is_finite().then_some((value * 1e6) as i64)),
        (_, Timestamp) if from.is_integral() => longs()?.unary(|seconds| seconds.saturating_mul(MICROS_PER_SECOND)),
        (Decimal { .. }, Timestamp) => return strictly(array),
        _ if !to.is_integral() => return Ok(None),
        (String, _) => {
            let fits = |value: &i64| wrap(*value, &target) == *value;
            array.as_string_view().iter().map(|text| parse_whole_part(text?).filter(fits)).collect()
        }
        (Float | Double, Long) => doubles()?.unary(|value| value as i64),
        (Float | Double, _) => doubles()?.unary(|value| wrap((value as i32).into(), &target)),
        (Decimal { scale, .. }, _) => {
            let unit = power_of_ten((*scale).into()).unwrap_or(1);
            array.as_primitive::<Decimal128Type>().unary(|value| wrap((value / unit) as i64, &target))
        }
        (Byte | Short | Integer | Long, _) => longs()?.unary(|value| wrap(value, &target)),
        _ => return Ok(None),
    };
    with_layout(&counts, &target).map(Some)
}

/// Keeps the low bits that a type of integers has.
pub(crate) fn wrap(value: i64, to: &DataType) -> i64 {
    (value << unused_bits(to)) >> unused_bits(to)
}

fn unused_bits(of: &DataType) -> usize {
    64 - 8 * of.primitive_width().unwrap_or(8)
}

/// Reads `12.9` as 12, and `.9` as 0.
fn parse_whole_part(text: &str) -> Option<i64> {
    match trim(text).split_once('.') {
        None => parse_long(text),
        Some((_, fraction)) if !fraction.bytes().all(|digit| digit.is_ascii_digit()) => None,
        Some(("" | "+" | "-", _)) => Some(0),
        Some((whole, _)) => whole.parse().ok(),
    }
}

/// Prints a decimal as Java does: with an exponent if it is below a millionth, as in `0E-8`.
fn scientific(value: i128, scale: i8) -> std::string::String {
    let last = value.unsigned_abs().checked_ilog10().unwrap_or(0) as i8;
    match last - scale {
        -6.. => decimal_text(value, scale),
        exponent => format!("{}E{exponent}", decimal_text(value, last)),
    }
}

fn with_text_for_decimals(of: &SparkType) -> SparkType {
    let field = |field: &StructField| StructField::new(&field.name, with_text_for_decimals(&field.data_type));
    match of {
        Decimal { .. } => String,
        Array { element, .. } => SparkType::array(with_text_for_decimals(element)),
        Map { key, value, .. } => SparkType::map(*key.clone(), with_text_for_decimals(value)),
        Struct(fields) => Struct(fields.iter().map(field).collect()),
        other => other.clone(),
    }
}
