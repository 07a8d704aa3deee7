//! Parses texts as the values of a column, exactly or not at all.

use std::borrow::Cow;
use std::collections::BTreeMap;
use std::sync::Arc;

use arrow::array::{
    Array, ArrayRef, BinaryArray, BooleanArray, Date32Array, Decimal128Array, Float32Array, Float64Array, Int64Array,
    IntervalMonthDayNanoArray, StringArray,
};
use arrow::compute::cast;
use arrow::compute::kernels::cast_utils::string_to_datetime;
use arrow::datatypes::{DataType, Field, IntervalUnit, TimeUnit};
use arrow::error::ArrowError;
use chrono::Utc;
use data_encoding::{BASE64, HEXLOWER_PERMISSIVE};
use shoal_arrow::type_names::sql_type_name;

use super::rules::{ByteSpelling, ValueRules};
use super::{intervals, nested};
use crate::csv::values::date;
use crate::csv::{ValueFormats, shorten_value};

const SECOND_NS: i128 = 1_000_000_000;

/// The years 1 to 9999, in seconds since 1970.
pub(super) const SECONDS: std::ops::Range<i128> = -62_135_596_800..253_402_300_800;

/// The years 1980 to 2099. Only within so few does the size of a number tell its unit, and set it apart from a date
/// without separators.
const COUNTED_SECONDS: std::ops::Range<i128> = 315_532_800..4_102_444_800;

/// Numbers below this are seconds, as examples and tests write them. `202601` is not among them.
const SMALL_SECONDS: u128 = 100_000;

const NO_COUNT: Misfit =
    "a number counts s, ms, µs or ns from 1970 to a time in the years 1980 to 2099; write it as 2026-01-31T13:45:00Z";

/// Why a text is no value: the end of a sentence, or nothing if the type says it all.
pub(super) type Misfit = &'static str;

/// A value on its way: the text of a string, or else its JSON.
pub(super) type ValueText<'a> = Option<Cow<'a, str>>;

/// The first thing that is wrong with each bad row of a batch.
pub(super) type RowFaults = BTreeMap<usize, String>;

/// Whether records can fill a column of this type.
pub fn can_take(of: &DataType) -> bool {
    match of {
        DataType::List(item) => can_take(item.data_type()),
        DataType::Struct(fields) => fields.iter().all(|field| can_take(field.data_type())),
        DataType::Map(entries, _) => can_take(entries.data_type()),
        DataType::Interval(unit) => *unit == IntervalUnit::MonthDayNano,
        DataType::Boolean | DataType::Float32 | DataType::Float64 | DataType::Decimal128(_, 0..) => true,
        DataType::Date32 | DataType::Time64(_) | DataType::Timestamp(..) => true,
        DataType::Binary | DataType::BinaryView => true,
        other => other.is_integer() || other.is_string(),
    }
}

/// Converts the texts of one column. A value that does not fit becomes NULL, and a fault of its row.
pub(super) fn parse_column(
    texts: &[ValueText<'_>],
    field: &Field,
    rules: ValueRules<'_>,
    faults: &mut RowFaults,
) -> Result<ArrayRef, ArrowError> {
    let to = field.data_type();
    let mut column = TextColumn { texts, field, faults };
    let parsed: ArrayRef = match to {
        DataType::List(_) | DataType::Struct(_) | DataType::Map(..) => {
            return nested::parse_column(texts, field, rules, column.faults);
        }
        DataType::Boolean => Arc::new(BooleanArray::from(column.each(truth_value))),
        DataType::Float32 => Arc::new(Float32Array::from(column.each(float::<f32>))),
        DataType::Float64 => Arc::new(Float64Array::from(column.each(float::<f64>))),
        DataType::Binary | DataType::BinaryView => {
            let value = |(row, text): (usize, Option<&str>)| {
                bytes(text?, rules.binary).map_err(|why| column.fault(row, why)).ok()
            };
            Arc::new(texts.iter().map(Option::as_deref).enumerate().map(value).collect::<BinaryArray>())
        }
        DataType::Int64 => Arc::new(Int64Array::from(column.each(|text| match text.parse() {
            Ok(plain) => Ok(plain),
            Err(_) => i64::try_from(decimal(text, 38, 0)?).map_err(|_| TOO_LARGE),
        }))),
        DataType::Decimal128(digits, scale) => {
            let values = Decimal128Array::from(column.each(|text| decimal(text, *digits, *scale)));
            Arc::new(values.with_data_type(to.clone()))
        }
        other if other.is_integer() => {
            let values = Decimal128Array::from(column.each(|text| decimal(text, 38, 0)));
            Arc::new(values.with_data_type(DataType::Decimal128(38, 0)))
        }
        DataType::Date32 => Arc::new(Date32Array::from(column.each(day))),
        DataType::Timestamp(unit, _) => Arc::new(Int64Array::from(column.each(|text| timestamp(text, *unit)))),
        DataType::Interval(_) => Arc::new(IntervalMonthDayNanoArray::from(column.each(intervals::parse))),
        DataType::Time64(_) => Arc::new(StringArray::from(column.each(|text| match text.contains(':') {
            true => Ok(text.strip_suffix('Z').unwrap_or(text)),
            false => Err("write it as 13:45:00"),
        }))),
        _ => Arc::new(texts.iter().map(Option::as_deref).collect::<StringArray>()),
    };
    let values = cast(&parsed, to)?;
    if values.null_count() > parsed.null_count() {
        for row in (0..values.len()).filter(|row| values.is_null(*row) && parsed.is_valid(*row)) {
            column.fault(row, if to.is_integer() { TOO_LARGE } else { "" });
        }
    }
    Ok(values)
}

pub(super) const TOO_LARGE: Misfit = "it is out of range";

/// Words the fault of a value.
pub(super) fn misfit(text: &str, field: &Field, why: &str) -> String {
    let (value, name, of) = (shorten_value(text), field.name(), sql_type_name(field.data_type()));
    format!("'{value}' does not fit the column {name}, which is {of}{}{why}", if why.is_empty() { "" } else { ": " })
}

struct TextColumn<'a, 't> {
    texts: &'a [ValueText<'t>],
    field: &'a Field,
    faults: &'a mut RowFaults,
}

impl<'a> TextColumn<'a, '_> {
    fn each<T>(&mut self, parse: impl Fn(&'a str) -> Result<T, Misfit>) -> Vec<Option<T>> {
        let texts = self.texts;
        let value =
            |(row, text): (usize, Option<&'a str>)| parse(text?.trim_ascii()).map_err(|why| self.fault(row, why)).ok();
        texts.iter().map(Option::as_deref).enumerate().map(value).collect()
    }

    fn fault(&mut self, row: usize, why: Misfit) {
        let (text, field) = (self.texts[row].as_deref().unwrap_or_default(), self.field);
        self.faults.entry(row).or_insert_with(|| misfit(text, field, why));
    }
}

/// Parses a truth value as databases export it.
fn truth_value(text: &str) -> Result<bool, Misfit> {
    let is_among = |words: [&str; 6]| words.iter().any(|word| word.eq_ignore_ascii_case(text));
    let is_true = is_among(["true", "t", "1", "yes", "y", "on"]);
    if is_true || is_among(["false", "f", "0", "no", "n", "off"]) { Ok(is_true) } else { Err("") }
}

/// Parses a date. It may have the time 00:00, with which pandas and spreadsheets write dates.
fn day(text: &str) -> Result<i32, Misfit> {
    let is_midnight = |time: &str| {
        let time = time.strip_prefix(['T', ' ']).and_then(|time| time.strip_prefix("00:00"));
        time.is_some_and(|rest| rest.trim_end_matches('Z').bytes().all(|byte| matches!(byte, b'0' | b':' | b'.')))
    };
    let text = text.split_at_checked(10).filter(|(_, time)| is_midnight(time)).map_or(text, |(day, _)| day);
    date(text, &ValueFormats::default()).ok_or("write it as 2026-01-31")
}

fn bytes(text: &str, spelling: ByteSpelling) -> Result<Vec<u8>, Misfit> {
    let hex = |digits: &str| HEXLOWER_PERMISSIVE.decode(digits.as_bytes()).ok();
    match (text.strip_prefix("\\x").and_then(hex), spelling) {
        (Some(bytes), _) => Ok(bytes),
        (_, ByteSpelling::Text) => Ok(text.into()),
        (_, ByteSpelling::Hex) => hex(text).ok_or("write hex digits, or give the source binary = 'base64' or 'text'"),
        (_, ByteSpelling::Base64) => {
            BASE64.decode(text.as_bytes()).map_err(|_| "write base64, or give the source binary = 'hex' or 'text'")
        }
    }
}

fn float<F: std::str::FromStr + Into<f64> + Copy>(text: &str) -> Result<F, Misfit> {
    let value: F = text.parse().map_err(|_| "")?;
    // `Infinity` may be written, but no digits may become it.
    if value.into().is_infinite() && text.contains(|c: char| c.is_ascii_digit()) { Err(TOO_LARGE) } else { Ok(value) }
}

fn decimal(text: &str, digits: u8, scale: i8) -> Result<i128, Misfit> {
    match scaled(text, scale.into())? {
        (_, false) if scale == 0 => Err("it has a fraction"),
        (_, false) => Err("it has more digits after the point"),
        (value, true) if value.unsigned_abs() < 10_u128.pow(digits.into()) => Ok(value),
        _ => Err(TOO_LARGE),
    }
}

/// Parses a number, times ten to the `scale`. Returns its whole part, and whether that is all of it.
pub(super) fn scaled(text: &str, scale: i64) -> Result<(i128, bool), Misfit> {
    let (number, exponent) = text.split_once(['e', 'E']).unwrap_or((text, "0"));
    let unsigned = number.strip_prefix(['-', '+']).unwrap_or(number);
    let (whole, fraction) = unsigned.split_once('.').unwrap_or((unsigned, ""));
    let digits = || whole.bytes().chain(fraction.bytes());
    let exponent: i16 = exponent.parse().map_err(|_| "")?;
    if digits().next().is_none() || !digits().all(|digit| digit.is_ascii_digit()) {
        return Err("");
    }
    let kept = usize::try_from(whole.len() as i64 + i64::from(exponent) + scale).unwrap_or(0);
    let mut padded = digits().chain(std::iter::repeat(b'0')).take(kept);
    let value = padded.try_fold(0_i128, |value, digit| value.checked_mul(10)?.checked_add((digit - b'0').into()));
    let value = value.ok_or(TOO_LARGE)?;
    Ok((if number.starts_with('-') { -value } else { value }, digits().skip(kept).all(|digit| digit == b'0')))
}

/// Parses ISO 8601, or a number since 1970 whose size tells its unit.
fn timestamp(text: &str, unit: TimeUnit) -> Result<i64, Misfit> {
    // Go, Java and .NET write what their clocks give: seven or nine digits of a second.
    let ticks = |ns: i128, unit: TimeUnit| {
        ticks(if unit == TimeUnit::Microsecond { ns - ns.rem_euclid(1_000) } else { ns }, unit)
    };
    let Ok((whole, is_whole)) = scaled(text, 0) else {
        if let Some(us) = far_timestamp(text).filter(|_| unit == TimeUnit::Microsecond) {
            return Ok(us);
        }
        let time = string_to_datetime(&Utc, text).map_err(|_| "write it as 2026-01-31T13:45:00Z, or as a number")?;
        return ticks(i128::from(time.timestamp()) * SECOND_NS + i128::from(time.timestamp_subsec_nanos()), unit);
    };
    let digits = [11, 14, 17].into_iter().filter(|digits| whole.unsigned_abs() >= 10_u128.pow(*digits)).count();
    let (ns, _) = scaled(text, 9 - 3 * digits as i64)?;
    if whole.unsigned_abs() >= SMALL_SECONDS && !COUNTED_SECONDS.contains(&ns.div_euclid(SECOND_NS)) {
        return Err(NO_COUNT);
    }
    // The last digits of a fraction are the noise of a double.
    let tick = tick_ns(unit);
    ticks(if is_whole { ns } else { ns.saturating_add(tick / 2).div_euclid(tick) * tick }, unit)
}

/// Parses a time of the years 1 BC and 10000 as PostgreSQL prints it, into microseconds. In UTC, the first and the last
/// hours of the calendar of other zones lie there.
fn far_timestamp(text: &str) -> Option<i64> {
    // The calendar repeats after 400 years.
    const CYCLE_US: i64 = 146_097 * 86_400_000_000;
    let (rest, cycles) = match text.strip_prefix("10000-") {
        Some(rest) => (rest, 20),
        None => (text.strip_prefix("0001-")?.strip_suffix(" BC")?, -5),
    };
    Some(string_to_datetime(&Utc, &format!("2000-{rest}")).ok()?.timestamp_micros() + cycles * CYCLE_US)
}

/// Converts ns since 1970 to a column's unit.
pub(super) fn ticks(ns: i128, unit: TimeUnit) -> Result<i64, Misfit> {
    if !SECONDS.contains(&ns.div_euclid(SECOND_NS)) {
        return Err("it is not in the years 1 to 9999");
    }
    if ns % tick_ns(unit) != 0 {
        return Err("it has more digits after the point; TIMESTAMP(9) holds nanoseconds");
    }
    i64::try_from(ns / tick_ns(unit)).map_err(|_| TOO_LARGE)
}

pub(super) fn tick_ns(unit: TimeUnit) -> i128 {
    match unit {
        TimeUnit::Second => SECOND_NS,
        TimeUnit::Millisecond => 1_000_000,
        TimeUnit::Microsecond => 1_000,
        TimeUnit::Nanosecond => 1,
    }
}
