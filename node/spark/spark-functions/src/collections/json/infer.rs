//! Infers the type of JSON. What is not yet known, as of `null` or `[]`, has the type `void` until it is settled.

use std::collections::BTreeMap;

use datafusion::common::Result;
use shoal_spark_plan::{Literal, SparkType, StructField};
use shoal_types::limits::TYPE_DEPTH_MAX;

use super::{Json, JsonOptions};
use crate::datetime::{DatetimePattern, parse_timestamp};
use crate::refusal;

/// Returns the type of one value.
pub(crate) fn infer(value: &Json<'_>, options: &JsonOptions) -> Result<SparkType> {
    infer_at(value, options, 0)
}

/// Returns a type that holds the values of both. In the end that is a string.
pub(crate) fn merge(one: SparkType, other: SparkType) -> SparkType {
    use SparkType::{Array, Decimal, Double, Long, Null, Struct};
    const LONG: SparkType = Decimal { precision: 20, scale: 0 };
    match (one, other) {
        (one, other) if one == other => one,
        (Null, known) | (known, Null) => known,
        (Double, Long | Decimal { .. }) | (Long | Decimal { .. }, Double) => Double,
        (Long, decimal @ Decimal { .. }) | (decimal @ Decimal { .. }, Long) => merge(LONG, decimal),
        (Decimal { precision: p1, scale: s1 }, Decimal { precision: p2, scale: s2 }) => {
            let scale = s1.max(s2);
            let precision = (p1 as i8 - s1).max(p2 as i8 - s2) as u8 + scale as u8;
            if precision > SparkType::PRECISION_MAX { Double } else { Decimal { precision, scale } }
        }
        (Array { element: one, .. }, Array { element: other, .. }) => SparkType::array(merge(*one, *other)),
        (Struct(one), Struct(other)) => {
            sorted_struct(one.into_iter().chain(other).map(|field| (field.name, field.data_type)))
        }
        _ => SparkType::String,
    }
}

/// Makes strings of what is not known, and drops structs without fields. Returns `None` if nothing is left.
pub(crate) fn settle(data_type: SparkType, options: &JsonOptions) -> Option<SparkType> {
    match data_type {
        SparkType::Null => (!options.drops_null_fields).then_some(SparkType::String),
        SparkType::Array { element, .. } => settle(*element, options).map(SparkType::array),
        SparkType::Struct(fields) => {
            let settled = |field: StructField| Some(StructField::new(field.name, settle(field.data_type, options)?));
            let fields: Vec<_> =
                fields.into_iter().filter(|field| !field.name.is_empty()).filter_map(settled).collect();
            (!fields.is_empty()).then_some(SparkType::Struct(fields))
        }
        known => Some(known),
    }
}

fn infer_at(value: &Json<'_>, options: &JsonOptions, depth: usize) -> Result<SparkType> {
    // A record is a struct around its columns.
    if depth > TYPE_DEPTH_MAX + 1 {
        return Err(refusal(format!("inferring a type of more than {TYPE_DEPTH_MAX} levels"), "give a schema"));
    }
    let decimal = |digits: &str| Some(Literal::decimal(digits)?.data_type());
    let preferred_decimal = |digits: &str| decimal(digits).filter(|_| options.prefers_decimal);
    Ok(match value {
        Json::Null => SparkType::Null,
        Json::Boolean(_) | Json::Exact(_) | Json::Fraction(_) if options.primitives_as_string => SparkType::String,
        Json::Boolean(_) => SparkType::Boolean,
        Json::Exact(digits) if digits.parse::<i64>().is_ok() => SparkType::Long,
        Json::Exact(digits) => decimal(digits).unwrap_or(SparkType::Double),
        Json::Fraction(digits) => preferred_decimal(digits).unwrap_or(SparkType::Double),
        Json::Text(text) if text.is_empty() => SparkType::Null,
        Json::Text(text)
            if options.prefers_decimal
                && let Some(decimal) = decimal(text) =>
        {
            decimal
        }
        Json::Text(text) if options.infers_timestamp && is_timestamp(text, options)? => SparkType::Timestamp,
        Json::Text(_) => SparkType::String,
        Json::Array(items) => {
            let mut types = items.iter().map(|item| infer_at(item, options, depth + 1));
            SparkType::array(types.try_fold(SparkType::Null, |all, next| next.map(|next| merge(all, next)))?)
        }
        Json::Object(entries) => {
            let fields =
                entries.iter().map(|(name, value)| Ok((name.to_string(), infer_at(value, options, depth + 1)?)));
            sorted_struct(fields.collect::<Result<Vec<_>>>()?)
        }
    })
}

fn is_timestamp(text: &str, options: &JsonOptions) -> Result<bool> {
    Ok(match &options.timestamp_format {
        Some(format) => DatetimePattern::for_parsing(format)?.parse(text, options.zone).is_some(),
        None => parse_timestamp(text, options.zone).is_some(),
    })
}

fn sorted_struct(fields: impl IntoIterator<Item = (String, SparkType)>) -> SparkType {
    let mut merged = BTreeMap::new();
    for (name, data_type) in fields {
        let known = merged.entry(name).or_insert(SparkType::Null);
        *known = merge(std::mem::replace(known, SparkType::Null), data_type);
    }
    SparkType::Struct(merged.into_iter().map(|(name, data_type)| StructField::new(name, data_type)).collect())
}
