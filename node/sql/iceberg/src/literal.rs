//! Writes partition values and column bounds as text that Arrow casts back to the same values.

use arrow::datatypes::DataType;
use chrono::{DateTime, Datelike, NaiveDate, NaiveDateTime};

use crate::avro::AvroValue;

const HOUR_US: i64 = 3_600_000_000;
const DAY_US: i64 = 24 * HOUR_US;

/// The value that an `identity` partition gives a column.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum IdentityValue {
    Null,
    Text(String),
    /// The value of a binary column. For another column it describes a value that has no text, and does not cast.
    Bytes(Vec<u8>),
}

impl IdentityValue {
    pub(crate) fn of(value: &AvroValue<'_>, data_type: &DataType) -> Self {
        match (value, data_type) {
            (AvroValue::Null, _) => Self::Null,
            (AvroValue::Bytes(bytes), DataType::Binary | DataType::FixedSizeBinary(_) | DataType::Utf8)
                if value_text(value, data_type).is_none() =>
            {
                Self::Bytes(bytes.to_vec())
            }
            _ => {
                value_text(value, data_type).map_or_else(|| Self::Bytes(format!("{value:?}").into_bytes()), Self::Text)
            }
        }
    }
}

/// Returns `None` for a value that is not of the type, or that no text stands for.
pub(crate) fn value_text(value: &AvroValue<'_>, data_type: &DataType) -> Option<String> {
    Some(match (value, data_type) {
        (AvroValue::Boolean(truth), DataType::Boolean) => truth.to_string(),
        (_, DataType::Int32 | DataType::Int64) => value.integer()?.to_string(),
        (AvroValue::Float(number), DataType::Float32) => (*number as f32).to_string(),
        (AvroValue::Float(number), DataType::Float64) => number.to_string(),
        (AvroValue::Int(days), DataType::Date32) => time_text(i64::from(*days).checked_mul(DAY_US)?, data_type)?,
        (AvroValue::Long(us), DataType::Time64(_) | DataType::Timestamp(..)) => time_text(*us, data_type)?,
        (_, DataType::Utf8) => value.text()?.to_owned(),
        (AvroValue::Bytes(bytes), DataType::Decimal128(_, scale)) => decimal_text(bytes, scale.unsigned_abs().into())?,
        _ => return None,
    })
}

/// Decodes a column's bound. It has the type that the column had when the file was written.
pub(crate) fn bound_text(bytes: &[u8], data_type: &DataType) -> Option<String> {
    let value = match data_type {
        DataType::Utf8 | DataType::Decimal128(..) => AvroValue::Bytes(bytes),
        _ if !data_type.is_integer() && !data_type.is_temporal() => return None,
        _ if bytes.len() == 4 => AvroValue::Int(i32::from_le_bytes(bytes.try_into().ok()?)),
        _ => AvroValue::Long(i64::from_le_bytes(bytes.try_into().ok()?)),
    };
    value_text(&value, data_type)
}

/// Returns the least and the greatest value in the partition `ordinal` of a transform such as `month`.
pub(crate) fn period_bounds(transform: &str, ordinal: i64, data_type: &DataType) -> Option<(String, String)> {
    // Early writers rounded times before 1970 up, and so into the partition 0 at most.
    if !(1..=i64::from(i32::MAX)).contains(&ordinal) {
        return None;
    }
    let month_us = |months: i64| {
        let first = NaiveDate::from_ymd_opt(i32::try_from(1970 + months / 12).ok()?, (months % 12) as u32 + 1, 1)?;
        Some(first.and_hms_opt(0, 0, 0)?.and_utc().timestamp_micros())
    };
    let start_us = |ordinal: i64| match transform {
        "year" => month_us(ordinal * 12),
        "month" => month_us(ordinal),
        "day" => ordinal.checked_mul(DAY_US),
        "hour" => ordinal.checked_mul(HOUR_US),
        _ => None,
    };
    time_text(start_us(ordinal)?, data_type).zip(time_text(start_us(ordinal + 1)? - 1, data_type))
}

fn time_text(us: i64, data_type: &DataType) -> Option<String> {
    let time: NaiveDateTime = DateTime::from_timestamp_micros(us)?.naive_utc();
    match data_type {
        _ if !(1..=9999).contains(&time.year()) => None,
        DataType::Date32 => Some(time.date().to_string()),
        DataType::Time64(_) if (0..DAY_US).contains(&us) => Some(time.time().to_string()),
        // Text without a zone is read in the column's, which is UTC.
        DataType::Timestamp(..) => Some(time.to_string()),
        _ => None,
    }
}

/// The bytes are the unscaled value in two's complement, the most significant first.
fn decimal_text(bytes: &[u8], scale: usize) -> Option<String> {
    let mut whole = [if *bytes.first()? < 0x80 { 0 } else { 0xff }; 16];
    whole[16usize.checked_sub(bytes.len())?..].copy_from_slice(bytes);
    let unscaled = i128::from_be_bytes(whole);
    let digits = format!("{:0>width$}", unscaled.unsigned_abs(), width = scale + 1);
    let (integer, fraction) = digits.split_at(digits.len() - scale);
    Some([if unscaled < 0 { "-" } else { "" }, integer, if scale > 0 { "." } else { "" }, fraction].concat())
}

#[cfg(test)]
mod tests {
    use arrow::datatypes::TimeUnit;

    use super::*;

    const TIMESTAMP: DataType = DataType::Timestamp(TimeUnit::Microsecond, None);

    #[test]
    fn a_bound_is_true_or_unknown() {
        let check = |bytes: &[u8], data_type: DataType, text: Option<&str>| {
            assert_eq!(bound_text(bytes, &data_type).as_deref(), text, "{bytes:?} as {data_type}");
        };
        check(&(-7i32).to_le_bytes(), DataType::Int64, Some("-7"));
        check(&(-1i32).to_le_bytes(), DataType::Date32, Some("1969-12-31"));
        check(&(-1i64).to_le_bytes(), TIMESTAMP, Some("1969-12-31 23:59:59.999999"));
        check(&[0xfb], DataType::Decimal128(9, 2), Some("-0.05"));
        check(&[0x00, 0xff], DataType::Decimal128(9, 0), Some("255"));
        // A date that was promoted, a year that does not parse, and half a character.
        check(&5i32.to_le_bytes(), TIMESTAMP, None);
        check(&i32::MAX.to_le_bytes(), DataType::Date32, None);
        check(&[0xc3], DataType::Utf8, None);
        check(&[1; 17], DataType::Decimal128(9, 0), None);
        check(&[], DataType::Int32, None);
    }

    #[test]
    fn a_period_spans_all_its_values() {
        let text = |(first, last): (String, String)| format!("{first}..{last}");
        let span = |transform, ordinal, of: DataType| period_bounds(transform, ordinal, &of).map(text);
        assert_eq!(span("month", 25, DataType::Date32).unwrap(), "1972-02-01..1972-02-29");
        assert_eq!(span("year", 1, DataType::Date32).unwrap(), "1971-01-01..1971-12-31");
        assert_eq!(span("hour", 25, TIMESTAMP).unwrap(), "1970-01-02 01:00:00..1970-01-02 01:59:59.999999");
        assert_eq!([span("day", 0, TIMESTAMP), span("bucket[4]", 1, TIMESTAMP)], [None, None]);
    }
}
