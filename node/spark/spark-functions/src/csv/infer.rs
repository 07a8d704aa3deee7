//! Infers the names and types of columns. A column without any value so far has the type `void`.

use std::collections::HashMap;

use datafusion::common::Result;
use shoal_spark_plan::{Settings, SparkType};

use super::CsvOptions;
use super::read::{boolean, double};
use super::split::split;
use crate::datetime::{DatetimePattern, parse_date, parse_timestamp};

/// Returns the names of the columns, by the first record. A name that is there twice gets its position.
pub(crate) fn column_names(first: &str, options: &CsvOptions, settings: &Settings) -> Vec<String> {
    let named = |field: &String| options.has_header && !field.is_empty() && *field != options.null_value;
    let names: Vec<Option<String>> = split(first, options).map(|field| field.map(String::from).filter(named)).collect();
    let key = |name: &String| if settings.is_case_sensitive { name.clone() } else { name.to_lowercase() };
    let mut counts = HashMap::new();
    names.iter().flatten().for_each(|name| *counts.entry(key(name)).or_insert(0) += 1);
    let unique = |(at, name): (usize, Option<String>)| match name {
        None => format!("_c{at}"),
        Some(name) if counts[&key(&name)] > 1 => format!("{name}{at}"),
        Some(name) => name,
    };
    names.into_iter().enumerate().map(unique).collect()
}

/// Widens `types` to hold the fields of records.
pub(crate) fn infer<'a>(
    types: &mut Vec<SparkType>,
    records: impl Iterator<Item = &'a str>,
    options: &CsvOptions,
) -> Result<()> {
    let pattern = |format: &Option<String>| format.as_deref().map(DatetimePattern::for_parsing).transpose();
    let (date, timestamp) = (pattern(&options.date_format)?, pattern(&options.timestamp_format)?);
    let is_date = |text: &str| match &date {
        Some(pattern) => pattern.parse_local(text).is_some(),
        None => matches!(text.as_bytes(), [_, _, _, _, b'-', _, _, b'-', _, b'0'..=b'9']) && parse_date(text).is_some(),
    };
    let is_timestamp = |text: &str| match &timestamp {
        Some(pattern) => pattern.parse(text, options.zone).is_some(),
        None => parse_timestamp(text, options.zone).is_some(),
    };
    let type_of = |text: &str, so_far: &SparkType| match text {
        // After a date, `2020` is a year. Before one it is a number, and the column becomes text.
        _ if *so_far == SparkType::Date && is_date(text) => SparkType::Date,
        _ if matches!(so_far, SparkType::Date | SparkType::Timestamp) && is_timestamp(text) => SparkType::Timestamp,
        _ if text.parse::<i32>().is_ok() => SparkType::Integer,
        _ if text.parse::<i64>().is_ok() => SparkType::Long,
        _ if let Some(precision) = whole_digits(text) => SparkType::Decimal { precision, scale: 0 },
        _ if double(text, options).is_some() => SparkType::Double,
        _ if options.prefers_date && is_date(text) => SparkType::Date,
        _ if is_timestamp(text) => SparkType::Timestamp,
        _ if boolean(text).is_some() => SparkType::Boolean,
        _ => SparkType::String,
    };
    for (at, field) in records.flat_map(|record| split(record, options).enumerate()) {
        if at == types.len() {
            types.push(SparkType::Null);
        }
        if let Some(text) = field.filter(|text| types[at] != SparkType::String && *text != options.null_value) {
            types[at] = merge(&types[at], &type_of(&text, &types[at]));
        }
    }
    Ok(())
}

fn whole_digits(text: &str) -> Option<u8> {
    let digits = text.parse::<i128>().ok()?.unsigned_abs().checked_ilog10()? as u8 + 1;
    (digits <= SparkType::PRECISION_MAX).then_some(digits)
}

/// Returns a type that holds the values of both. In the end that is a string.
pub(crate) fn merge(one: &SparkType, other: &SparkType) -> SparkType {
    use SparkType::{Date, Decimal, Double, Integer, Long, Null, Timestamp};
    let digits = |of: &SparkType| match of {
        Decimal { precision, .. } => *precision,
        Long => 20,
        _ => 10,
    };
    match (one, other) {
        (Null, known) | (known, Null) => known.clone(),
        _ if one == other => one.clone(),
        (Date, Timestamp) | (Timestamp, Date) => Timestamp,
        _ if !one.is_numeric() || !other.is_numeric() => SparkType::String,
        (Double, _) | (_, Double) => Double,
        (Integer, Long) | (Long, Integer) => Long,
        _ => Decimal { precision: digits(one).max(digits(other)), scale: 0 },
    }
}
