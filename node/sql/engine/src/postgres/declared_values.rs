//! Checks and normalizes values of `uuid`, `json`, `jsonb` and times with a precision, for writers and for casts.

use std::borrow::Cow;
use std::sync::Arc;

use arrow::array::{Array, ArrayRef, AsArray, Int64Array, ListArray, StringViewArray};
use arrow::buffer::OffsetBuffer;
use arrow::compute::cast;
use arrow::datatypes::{DataType, Int64Type, TimeUnit};
use datafusion::common::{DataFusionError, Result as DfResult, ScalarValue, exec_err};
use shoal_arrow::error::external;
use shoal_sql::postgres::DeclaredType;
use shoal_tables::json::documents::as_jsonb;
use shoal_types::{Error, ErrorCode};
use uuid::Uuid;

use super::kernel::{Kernel, constant, type_of_first};

/// PostgreSQL counts from the year 2000, and rounds a half away from it.
const EPOCH_SECONDS: i64 = 946_684_800;

const DAY_SECONDS: i64 = 86_400;

pub(super) const JSON: Kernel = Kernel {
    name: "__json_or_fail",
    arguments: 1,
    gives: type_of_first,
    compute: |args| normalize(&args[0], DeclaredType::Json, None),
};

pub(super) const JSONB: Kernel =
    Kernel { name: "__jsonb_or_fail", compute: |args| normalize(&args[0], DeclaredType::Jsonb, None), ..JSON };

/// Normalizes the strings that are UUIDs. Any other string stays, and so equals no UUID.
pub(super) const UUID_TEXT: Kernel = Kernel {
    name: "__as_stored_uuid",
    compute: |args| map_strings(&args[0], |text| Ok(parse_uuid(text).map_or(text.into(), |id| id.to_string().into()))),
    ..JSON
};

/// Takes a time or timestamp, and the digits that remain of its fraction of a second.
const ROUND_TIME: Kernel = Kernel {
    name: "__round_time",
    arguments: 2,
    gives: type_of_first,
    compute: |args| match constant(&args[1])?.cast_to(&DataType::UInt32)? {
        ScalarValue::UInt32(Some(digits)) => round_times(&args[0], digits),
        _ => exec_err!("a precision is missing"),
    },
};

pub(super) const KERNELS: [Kernel; 4] = [JSON, JSONB, UUID_TEXT, ROUND_TIME];

/// Returns the values of a column in the one form that its declared type has for each.
pub(crate) fn normalize_column(values: &ArrayRef, declared: DeclaredType, column: &str) -> DfResult<ArrayRef> {
    normalize(values, declared, Some(column))
}

/// Reads a UUID in any case, with optional braces, and with optional hyphens between groups of four digits.
pub(super) fn parse_uuid(text: &str) -> Option<Uuid> {
    Uuid::try_parse(text).ok().or_else(|| {
        let groups = text.strip_prefix('{').and_then(|rest| rest.strip_suffix('}')).unwrap_or(text);
        let is_group = |group: &str| !group.is_empty() && group.len().is_multiple_of(4);
        groups.split('-').all(is_group).then(|| Uuid::try_parse(&groups.replace('-', "")).ok())?
    })
}

pub(super) fn invalid_input(text: &str, type_name: &str, column: Option<&str>) -> DataFusionError {
    let (what, hint) = match column {
        Some(column) => (
            format!("the value '{text:.80}' does not fit the column {column}, which is {type_name}"),
            "nothing was changed; correct the value, or declare the column as text",
        ),
        None => (format!("'{text:.80}' is no {type_name}"), "correct the value"),
    };
    external(Error::invalid(what, hint).with_code(ErrorCode::InvalidText))
}

fn normalize(values: &ArrayRef, declared: DeclaredType, column: Option<&str>) -> DfResult<ArrayRef> {
    if let (Some(lists), DataType::List(item)) = (values.as_list_opt::<i32>(), values.data_type()) {
        let (start, end) = (lists.offsets()[0] as usize, lists.offsets()[lists.len()] as usize);
        let items = normalize(&lists.values().slice(start, end - start), declared, column)?;
        let offsets = OffsetBuffer::from_lengths(lists.offsets().lengths());
        return Ok(Arc::new(ListArray::try_new(Arc::clone(item), offsets, items, lists.nulls().cloned())?));
    }
    let check_json = |text: &str| match serde_json::from_str::<serde::de::IgnoredAny>(text) {
        Ok(_) => Ok(()),
        Err(_) => Err(invalid_input(text, "JSON", column)),
    };
    match declared {
        DeclaredType::Uuid => map_strings(values, |text| {
            Ok(parse_uuid(text).ok_or_else(|| invalid_input(text, "UUID", column))?.to_string().into())
        }),
        DeclaredType::Json => map_strings(values, |text| check_json(text).map(|()| text.into())),
        DeclaredType::Jsonb => map_strings(values, |text| Ok(check_json(text).and_then(|()| as_jsonb(text))?.into())),
        DeclaredType::TimeDigits(digits) => round_times(values, digits),
        DeclaredType::Numeric | DeclaredType::Length(_) => Ok(Arc::clone(values)),
    }
}

fn map_strings(values: &ArrayRef, change: impl Fn(&str) -> DfResult<Cow<'_, str>>) -> DfResult<ArrayRef> {
    if !values.data_type().is_string() {
        return Ok(Arc::clone(values));
    }
    let texts = cast(values, &DataType::Utf8View)?;
    let changed = texts.as_string_view().iter().map(|text| text.map(&change).transpose());
    Ok(cast(&changed.collect::<DfResult<StringViewArray>>()?, values.data_type())?)
}

fn round_times(values: &ArrayRef, digits: u32) -> DfResult<ArrayRef> {
    let (DataType::Timestamp(unit, _) | DataType::Time64(unit)) = values.data_type() else {
        return Ok(Arc::clone(values));
    };
    let stored_digits: u32 = match unit {
        TimeUnit::Second => 0,
        TimeUnit::Millisecond => 3,
        TimeUnit::Microsecond => 6,
        TimeUnit::Nanosecond => 9,
    };
    let (second, step) = (10_i64.pow(stored_digits), 10_i64.pow(stored_digits.saturating_sub(digits)));
    let (origin, end) = match values.data_type() {
        DataType::Time64(_) => (0, DAY_SECONDS * second),
        _ => (EPOCH_SECONDS * second, i64::MAX),
    };
    let round = |time: i64| {
        let shifted = time.checked_add(if time < origin { (step - 1) / 2 } else { step / 2 });
        let rounded = shifted.and_then(|it| it.checked_sub(it.rem_euclid(step)));
        rounded.filter(|it| *it < end).ok_or_else(|| {
            let what = format!("a time that is rounded to {digits} digits is beyond the last one of its type");
            external(Error::invalid(what, "a time of day ends before 24:00").with_code(ErrorCode::OutOfRange))
        })
    };
    let rounded: Int64Array = cast(values, &DataType::Int64)?.as_primitive::<Int64Type>().try_unary(round)?;
    Ok(cast(&rounded, values.data_type())?)
}
