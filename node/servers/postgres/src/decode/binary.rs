//! Reads the binary forms of values.

use arrow::temporal_conversions::date32_to_datetime;
use bytes::Buf;
use chrono::{DateTime, NaiveTime, TimeDelta};
use shoal_sql::postgres::PgType;

use super::text::move_point;
use super::{DIMENSIONS_MAX, ITEMS_MAX, Value};
use crate::encode::{EPOCH_DAYS, EPOCH_US};

pub(super) fn scalar(mut bytes: &[u8], base: PgType) -> Option<Value<'_>> {
    Some(match (base, bytes.len()) {
        (PgType::BOOL, 1) => Value::of(bytes[0] != 0),
        (PgType::INT2, 2) => Value::of(bytes.get_i16()),
        (PgType::INT4, 4) => Value::of(bytes.get_i32()),
        (PgType::INT8, 8) => Value::of(bytes.get_i64()),
        (PgType::FLOAT4, 4) => Value::of(format_args!("{:?}", bytes.get_f32())),
        (PgType::FLOAT8, 8) => Value::of(format_args!("{:?}", bytes.get_f64())),
        (PgType::NUMERIC, 8..) => Value::Text(numeric(bytes)?.into()),
        (PgType { category: 'N', length: 4, .. }, 4) => Value::of(bytes.get_u32()),
        (PgType::BYTEA, _) => Value::Bytes(bytes.to_vec()),
        (PgType::DATE, 4) => Value::of(date32_to_datetime(bytes.get_i32().checked_add(EPOCH_DAYS)?)?.date()),
        (PgType::TIME, 8) => match NaiveTime::MIN.overflowing_add_signed(TimeDelta::microseconds(bytes.get_i64())) {
            (time, 0) => Value::of(time),
            _ => return None,
        },
        (PgType::TIMESTAMP | PgType::TIMESTAMPTZ, 8) => {
            let time = DateTime::from_timestamp_micros(bytes.get_i64().checked_add(EPOCH_US)?)?.naive_utc();
            Value::of(format_args!("{time}{}", if base == PgType::TIMESTAMPTZ { "+00:00" } else { "" }))
        }
        (PgType::INTERVAL, 16) => {
            let (us, days, months) = (bytes.get_i64(), bytes.get_i32(), bytes.get_i32());
            Value::of(format_args!("{months} months {days} days {us} microseconds"))
        }
        (PgType::UUID, 16) => Value::of(uuid::Uuid::from_u128(bytes.get_u128())),
        (PgType::JSONB, _) => Value::Text(str::from_utf8(bytes.strip_prefix(&[1])?).ok()?.into()),
        (PgType::JSON | PgType::CHAR | PgType { category: 'S', .. }, _) => {
            Value::Text(str::from_utf8(bytes).ok()?.into())
        }
        _ => return None,
    })
}

fn numeric(mut bytes: &[u8]) -> Option<String> {
    let (count, weight, sign, scale) = (bytes.get_u16(), bytes.get_i16(), bytes.get_u16(), bytes.get_u16());
    let sign = match sign {
        0 => "",
        0x4000 => "-",
        0xc000 => return Some("NaN".into()),
        0xd000 => return Some("inf".into()),
        0xf000 => return Some("-inf".into()),
        _ => return None,
    };
    let digit = |_| bytes.try_get_u16().ok().filter(|digit| *digit < 10_000).map(|digit| format!("{digit:04}"));
    let digits: String = (0..count).map(digit).collect::<Option<_>>()?;
    move_point(sign, &digits, 4 * (i64::from(weight) + 1), scale.into()).filter(|_| bytes.is_empty())
}

pub(super) fn array(mut bytes: &[u8], base: PgType) -> Option<Value<'_>> {
    let mut word = || bytes.try_get_u32().ok().map(|word| word as usize);
    let (dimensions, _has_nulls, oid) = (word().filter(|count| *count <= DIMENSIONS_MAX)?, word()?, word()?);
    // Each length comes with a lower bound.
    let lengths: Vec<usize> = (0..dimensions).map(|_| word().filter(|_| word().is_some())).collect::<Option<_>>()?;
    if lengths.is_empty() || lengths.contains(&0) {
        return Some(Value::List(Vec::new()));
    }
    lengths.iter().try_fold(1, |count: usize, length| count.checked_mul(*length).filter(|all| *all <= ITEMS_MAX))?;
    items(&mut bytes, &lengths, base).filter(|_| bytes.is_empty() && (oid == base.oid as usize || base.category == 'S'))
}

fn items<'a>(bytes: &mut &'a [u8], lengths: &[usize], base: PgType) -> Option<Value<'a>> {
    match lengths {
        [] => take_field(bytes)?.map_or(Some(Value::Null), |field| scalar(field, base)),
        [length, inner @ ..] => (0..*length).map(|_| items(bytes, inner, base)).collect::<Option<_>>().map(Value::List),
    }
}

/// Takes a length and so many bytes, if they are all there. The inner `None` is NULL.
pub(crate) fn take_field<'a>(bytes: &mut &'a [u8]) -> Option<Option<&'a [u8]>> {
    match bytes.try_get_u32().ok()? {
        u32::MAX => Some(None),
        length => bytes.split_off(..length as usize).map(Some),
    }
}
