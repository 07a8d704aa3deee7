//! Converts fields to arrays of a type, one column at a time. A field that does not fit becomes NULL.

use std::sync::Arc;

use arrow::array::{Array, ArrayRef, AsArray, BinaryArray, BooleanArray, ListArray, ListBuilder, PrimitiveArray};
use arrow::array::{StringViewArray, StringViewBuilder, StructArray};
use arrow::datatypes::*;
use datafusion::common::Result;
use shoal_spark_plan::{SparkType, StructField};

use super::CsvOptions;
use super::split::split;
use crate::cast::{parse_decimal, parse_double};
use crate::collections::json::ParseMode;
use crate::datetime::{DatetimePattern, MICROS_PER_DAY, has_zone, parse_date, parse_day_time, parse_timestamp};
use crate::datetime::{parse_timestamp_ntz, parse_year_month};
use crate::error;

/// Refuses a column that CSV cannot hold.
pub(crate) fn check_type(StructField { name, data_type, .. }: &StructField) -> Result<()> {
    use SparkType::*;
    if matches!(data_type, Null | CalendarInterval | Time | Array { .. } | Map { .. } | Struct(_)) {
        let what =
            format!("The CSV datasource doesn't support the column `{name}` of the type \"{}\".", data_type.sql());
        return Err(error("UNSUPPORTED_DATA_TYPE_FOR_DATASOURCE", what));
    }
    Ok(())
}

/// Returns the fields of each record. Those that stand for NULL are NULL.
pub(crate) fn split_all(records: &StringViewArray, options: &CsvOptions) -> ListArray {
    let mut lists = ListBuilder::with_capacity(StringViewBuilder::new(), records.len());
    for record in records {
        for field in record.into_iter().flat_map(|record| split(record, options)) {
            lists.values().append_option(field.filter(|field| *field != options.null_value));
        }
        lists.append(record.is_some());
    }
    lists.finish()
}

/// Returns a struct for each record that is not NULL, and whether the record is malformed.
pub(crate) fn read_records(
    records: &StringViewArray,
    columns: &[StructField],
    options: &CsvOptions,
) -> Result<(ArrayRef, Vec<bool>)> {
    let fields = split_all(records, options);
    let is_data = |column: &&StructField| column.name != options.corrupt_record;
    let width = columns.iter().filter(is_data).count();
    let has_other_width = |(length, record): (usize, Option<&str>)| record.is_some() && length != width;
    let mut malformed: Vec<bool> = fields.offsets().lengths().zip(records).map(has_other_width).collect();
    let mut arrays = Vec::with_capacity(columns.len());
    for (at, column) in columns.iter().filter(is_data).enumerate() {
        let values = read_column(&fields, at, &column.data_type, options)?;
        for (row, text) in texts_at(&fields, at).enumerate() {
            malformed[row] |= text.is_some() && values.is_null(row);
        }
        arrays.push(values);
    }
    let corrupt = records.iter().zip(&malformed).map(|(record, is_malformed)| record.filter(|_| *is_malformed));
    if let Some(record) = corrupt.clone().flatten().next().filter(|_| options.mode == ParseMode::FailFast) {
        let start: String = record.chars().take(200).collect();
        let what = format!("A record of CSV is malformed: {start}. The mode PERMISSIVE gives NULL for such records.");
        return Err(error("MALFORMED_RECORD_IN_PARSING.WITHOUT_SUGGESTION", what));
    }
    for (at, column) in columns.iter().enumerate().filter(|(_, column)| !is_data(column)) {
        if column.data_type != SparkType::String {
            return Err(error("INVALID_CORRUPT_RECORD_TYPE", format!("The field `{}` must be a string.", column.name)));
        }
        arrays.insert(at, Arc::new(corrupt.clone().collect::<StringViewArray>()));
    }
    let columns = columns.iter().map(|column| column.to_arrow().with_nullable(true)).collect();
    let rows = StructArray::try_new_with_length(columns, arrays, records.nulls().cloned(), records.len())?;
    Ok((Arc::new(rows), malformed))
}

fn texts_at(fields: &ListArray, at: usize) -> impl Iterator<Item = Option<&str>> {
    let texts = fields.values().as_string_view();
    fields.value_offsets().windows(2).map(move |bounds| {
        let place = bounds[0] as usize + at;
        (place < bounds[1] as usize && texts.is_valid(place)).then(|| texts.value(place))
    })
}

/// Returns one field of each record, from what [`split_all`] gives.
pub(crate) fn read_column(fields: &ListArray, at: usize, to: &SparkType, options: &CsvOptions) -> Result<ArrayRef> {
    let (texts, zone) = (texts_at(fields, at), options.zone);
    let pattern = |format: &Option<String>| format.as_deref().map(DatetimePattern::for_parsing).transpose();
    Ok(match to {
        SparkType::Boolean => Arc::new(texts.map(|text| boolean(text?)).collect::<BooleanArray>()),
        SparkType::Byte => primitives::<Int8Type>(texts, to, |text| text.parse().ok()),
        SparkType::Short => primitives::<Int16Type>(texts, to, |text| text.parse().ok()),
        SparkType::Integer => primitives::<Int32Type>(texts, to, |text| text.parse().ok()),
        SparkType::Long => primitives::<Int64Type>(texts, to, |text| text.parse().ok()),
        SparkType::Float => primitives::<Float32Type>(texts, to, |text| {
            double(text, options).map(|wide| text.trim().parse().unwrap_or(wide as f32))
        }),
        SparkType::Double => primitives::<Float64Type>(texts, to, |text| double(text, options)),
        SparkType::Decimal { precision, scale } => primitives::<Decimal128Type>(texts, to, |text| {
            let unscaled = match text.contains(',') {
                _ if text.trim() != text => None,
                true => parse_decimal(&text.replace(',', ""), *scale),
                false => parse_decimal(text, *scale),
            };
            unscaled.filter(|unscaled| Decimal128Type::is_valid_decimal_precision(*unscaled, *precision))
        }),
        SparkType::Binary => Arc::new(texts.collect::<BinaryArray>()),
        SparkType::Date => {
            let pattern = pattern(&options.date_format)?;
            primitives::<Date32Type>(texts, to, |text| match &pattern {
                Some(pattern) => pattern.parse_local(text)?.div_euclid(MICROS_PER_DAY).try_into().ok(),
                None => parse_date(text),
            })
        }
        SparkType::Timestamp => {
            let pattern = pattern(&options.timestamp_format)?;
            primitives::<TimestampMicrosecondType>(texts, to, |text| match &pattern {
                Some(pattern) => pattern.parse(text, zone),
                None => parse_timestamp(text, zone),
            })
        }
        SparkType::TimestampNtz => {
            let pattern = pattern(&options.timestamp_ntz_format)?;
            primitives::<TimestampMicrosecondType>(texts, to, |text| match &pattern {
                Some(pattern) => pattern.parse_local(text),
                None => parse_timestamp_ntz(text).filter(|_| !has_zone(text)),
            })
        }
        SparkType::YearMonthInterval => primitives::<IntervalYearMonthType>(texts, to, parse_year_month),
        SparkType::DayTimeInterval => primitives::<DurationMicrosecondType>(texts, to, parse_day_time),
        _ => Arc::new(texts.collect::<StringViewArray>()),
    })
}

fn primitives<'a, T: ArrowPrimitiveType>(
    texts: impl Iterator<Item = Option<&'a str>>,
    to: &SparkType,
    parse: impl Fn(&str) -> Option<T::Native>,
) -> ArrayRef {
    Arc::new(texts.map(|text| parse(text?)).collect::<PrimitiveArray<T>>().with_data_type(to.to_arrow()))
}

pub(super) fn boolean(text: &str) -> Option<bool> {
    [true, false].into_iter().find(|value| text.eq_ignore_ascii_case(if *value { "true" } else { "false" }))
}

/// Parses as Java does, which knows fewer words than a cast.
pub(super) fn double(text: &str, options: &CsvOptions) -> Option<f64> {
    match text {
        _ if text == options.nan_value => Some(f64::NAN),
        _ if text == options.positive_infinity => Some(f64::INFINITY),
        _ if text == options.negative_infinity => Some(f64::NEG_INFINITY),
        _ => parse_double(text).filter(|value| {
            value.is_finite() || matches!(text.trim().trim_start_matches(['+', '-']), "NaN" | "Infinity")
        }),
    }
}
