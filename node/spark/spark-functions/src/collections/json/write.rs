//! Converts arrays to JSON.

use arrow::array::{Array, ArrayRef, AsArray};
use arrow::datatypes::{DataType, Date32Type, Decimal128Type, TimestampMicrosecondType};
use data_encoding::BASE64;
use datafusion::common::Result;
use shoal_arrow::error::external;
use shoal_spark_plan::SparkType;

use super::{Json, JsonOptions, special_double};
use crate::cast::{cast_array, decimal_text};
use crate::collections::layout::relayout;
use crate::collections::lists::{ListColumn, null_test};
use crate::datetime::{DatetimePattern, MICROS_PER_DAY, SparkTimeZone};
use crate::{CastMode, refusal};

/// Returns the value of each row. `data_type` is the array's, and lends the names of fields.
pub(super) fn to_json<'a>(array: &ArrayRef, data_type: &'a SparkType, options: &JsonOptions) -> Result<Vec<Json<'a>>> {
    let times = |micros: Vec<i64>, format: &Option<String>, default: &str, zone: SparkTimeZone| -> Result<Vec<_>> {
        let pattern = DatetimePattern::for_printing(format.as_deref().unwrap_or(default))?;
        let text = |time| {
            let mut text = String::new();
            pattern.write(&mut text, time, zone);
            Json::Text(text.into())
        };
        Ok(micros.into_iter().map(text).collect())
    };
    let micros = || array.as_primitive::<TimestampMicrosecondType>().iter().map(Option::unwrap_or_default).collect();
    let mut values: Vec<Json<'a>> = match data_type {
        SparkType::Struct(fields) => {
            let mut objects = vec![Vec::new(); array.len()];
            for (field, column) in fields.iter().zip(array.as_struct().columns()) {
                for (object, value) in objects.iter_mut().zip(to_json(column, &field.data_type, options)?) {
                    if value != Json::Null || !options.ignores_null_fields {
                        object.push((field.name.as_str().into(), value));
                    }
                }
            }
            objects.into_iter().map(Json::Object).collect()
        }
        SparkType::Array { element, .. } => {
            let lists = ListColumn::of(array)?;
            divide(&lists, to_json(&lists.values, element, options)?.into_iter(), Json::Array)
        }
        SparkType::Map { value, .. } => {
            let maps = ListColumn::of(array)?;
            let keys = key_texts(&maps.field(0)?)?.into_iter().map(Into::into);
            divide(&maps, keys.zip(to_json(&maps.field(1)?, value, options)?), Json::Object)
        }
        SparkType::Date => {
            let days = array.as_primitive::<Date32Type>().iter().map(Option::unwrap_or_default);
            let midnights = days.map(|day| i64::from(day).saturating_mul(MICROS_PER_DAY)).collect();
            times(midnights, &options.date_format, "yyyy-MM-dd", SparkTimeZone::UTC)?
        }
        SparkType::Timestamp => {
            times(micros(), &options.timestamp_format, "yyyy-MM-dd'T'HH:mm:ss.SSSXXX", options.zone)?
        }
        SparkType::TimestampNtz => {
            times(micros(), &options.timestamp_ntz_format, "yyyy-MM-dd'T'HH:mm:ss.SSS", SparkTimeZone::UTC)?
        }
        SparkType::Binary => {
            let bytes = relayout(array, &DataType::BinaryView)?;
            bytes
                .as_binary_view()
                .iter()
                .map(|bytes| Json::Text(BASE64.encode(bytes.unwrap_or_default()).into()))
                .collect()
        }
        SparkType::Decimal { scale, .. } => {
            let decimals = array.as_primitive::<Decimal128Type>().values().iter();
            decimals.map(|unscaled| Json::Exact(java_decimal(*unscaled, *scale).into())).collect()
        }
        bare if bare.is_numeric() || *bare == SparkType::Boolean => {
            texts(array)?.into_iter().map(|text| Json::of_float(special_double(&text).is_none(), text)).collect()
        }
        _ => texts(array)?.into_iter().map(|text| Json::Text(text.into())).collect(),
    };
    let is_null = null_test(array);
    values.iter_mut().enumerate().filter(|(row, _)| is_null(*row)).for_each(|(_, value)| *value = Json::Null);
    Ok(values)
}

fn divide<'a, T>(
    lists: &ListColumn,
    mut items: impl Iterator<Item = T>,
    wrap: fn(Vec<T>) -> Json<'a>,
) -> Vec<Json<'a>> {
    lists.ranges().map(|range| wrap(items.by_ref().take(range.unwrap_or_default().len()).collect())).collect()
}

fn texts(array: &ArrayRef) -> Result<Vec<String>> {
    let texts = cast_array(array, &DataType::Utf8View, CastMode::Ansi, "UTC")?;
    Ok(texts.as_string_view().iter().map(|text| text.unwrap_or_default().to_owned()).collect())
}

/// Spark writes a key as what it stores: a date as its days, and a timestamp as its microseconds.
fn key_texts(keys: &ArrayRef) -> Result<Vec<String>> {
    match SparkType::of(keys.data_type()).map_err(external)? {
        SparkType::Date | SparkType::Timestamp | SparkType::TimestampNtz => texts(&relayout(keys, &DataType::Int64)?),
        SparkType::String | SparkType::Boolean | SparkType::Null => texts(keys),
        number if number.is_numeric() => texts(keys),
        other => Err(refusal(format!("maps with keys of {} in JSON", other.sql()), "cast the keys to strings")),
    }
}

/// Java's `BigDecimal` has an exponent below 10⁻⁶.
fn java_decimal(unscaled: i128, scale: i8) -> String {
    let places = unscaled.unsigned_abs().checked_ilog10().unwrap_or(0) as i8;
    match places - scale {
        exponent @ ..-6 => format!("{}E{exponent}", decimal_text(unscaled, places)),
        _ => decimal_text(unscaled, scale),
    }
}
