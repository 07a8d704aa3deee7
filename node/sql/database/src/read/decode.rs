//! Turns the rows of a binary `COPY` into batches.

use std::sync::Arc;

use arrow::array::{ArrayRef, BinaryArray, BooleanArray, ListArray, PrimitiveArray, StringViewArray};
use arrow::buffer::OffsetBuffer;
use arrow::datatypes::{
    ArrowPrimitiveType, Date32Type, Decimal128Type, Field, Float32Type, Float64Type, Int16Type, Int32Type, Int64Type,
    IntervalMonthDayNano, IntervalMonthDayNanoType, Time64MicrosecondType, TimestampMicrosecondType,
};
use bytes::{Buf, Bytes};
use shoal_arrow::type_names::sql_type_name;
use shoal_types::{Error, Result};

use super::column::{Column, ValueType};
use super::numeric::decode_numeric;

/// The signature, no flags, and no extension.
const HEADER: &[u8] = b"PGCOPY\n\xff\r\n\0\0\0\0\0\0\0\0\0";
const TRAILER: &[u8] = b"\xff\xff";

const DAY_US: i64 = 86_400_000_000;

/// PostgreSQL counts from 2000, and Arrow from 1970.
const EPOCH_DAYS: i32 = 10_957;

/// What `-infinity` and `infinity` are clamped to: the beginning of the year 1, and the end of 9999.
pub(super) const FIRST_DAY: i32 = -719_162;
pub(super) const LAST_DAY: i32 = 2_932_896;
pub(super) const FIRST_US: i64 = FIRST_DAY as i64 * DAY_US;
pub(super) const LAST_US: i64 = (LAST_DAY as i64 + 1) * DAY_US - 1;

/// The bytes of a value; `None` for NULL.
type Value<'a> = Option<&'a [u8]>;

/// Returns the row in a message. The first message also has the header, and the last has no row.
pub(super) fn row_in(mut message: Bytes) -> Option<Bytes> {
    if message.starts_with(HEADER) {
        message.advance(HEADER.len());
    }
    (!message.is_empty() && message != TRAILER).then_some(message)
}

/// Returns an array for each column. `table` is for errors.
pub fn decode_rows(rows: &[Bytes], columns: &[Column], table: &str) -> Result<Vec<ArrayRef>> {
    let bad = |what, hint| Error::BadData { object: table.into(), what, hint };
    let values = split_rows(rows, columns.len()).ok_or_else(|| bad("a row is malformed".into(), String::new()))?;
    let decode = |(column, values): (&Column, Vec<Value<'_>>)| {
        let Column { name, value_type, is_array, .. } = column;
        let array = if *is_array { decode_arrays(&values, column) } else { decode_values(&values, column) };
        array.ok_or_else(|| {
            let what = format!("a value of {name} does not fit {}", sql_type_name(column.field().data_type()));
            let others = match value_type {
                ValueType::Decimal { .. } => ", &numeric=double to round it, or &numeric=20 for that scale",
                ValueType::Date | ValueType::Timestamp { .. } if !column.approximates => {
                    ", or &infinity=clamp to read infinity as 9999-12-31 and -infinity as 0001-01-01"
                }
                _ if *is_array => "; a list has one dimension",
                _ => "",
            };
            bad(what, format!("add &text={name} to the URL, before any query, to read it as text{others}"))
        })
    };
    columns.iter().zip(values).map(decode).collect()
}

fn split_rows(rows: &[Bytes], width: usize) -> Option<Vec<Vec<Value<'_>>>> {
    let mut columns: Vec<_> = (0..width).map(|_| Vec::with_capacity(rows.len())).collect();
    for row in rows {
        let mut rest = row.get(2..)?;
        for column in &mut columns {
            column.push(take_value(&mut rest)?);
        }
        if !rest.is_empty() {
            return None;
        }
    }
    Some(columns)
}

fn take_value<'a>(bytes: &mut &'a [u8]) -> Option<Value<'a>> {
    match bytes.try_get_i32().ok()? {
        -1 => Some(None),
        length => bytes.split_off(..usize::try_from(length).ok()?).map(Some),
    }
}

fn decode_arrays(arrays: &[Value<'_>], column: &Column) -> Option<ArrayRef> {
    let (mut elements, mut lengths) = (Vec::new(), Vec::with_capacity(arrays.len()));
    for array in arrays {
        // The count of dimensions, flags and a type come first, then a length and a lower bound for each dimension.
        let mut rest = match array {
            None | Some([0, 0, 0, 0, ..]) => &[],
            Some(array @ [0, 0, 0, 1, ..]) => array.get(20..)?,
            Some(_) => return None,
        };
        let before = elements.len();
        while !rest.is_empty() {
            elements.push(take_value(&mut rest)?);
        }
        lengths.push(elements.len() - before);
    }
    let (field, offsets) =
        (Field::new_list_field(column.value_type.to_arrow(), true), OffsetBuffer::from_lengths(lengths));
    let nulls = Some(arrays.iter().map(Option::is_some).collect());
    Some(Arc::new(ListArray::try_new(field.into(), offsets, decode_values(&elements, column)?, nulls).ok()?))
}

/// Returns `None` if a value does not fit the type.
fn decode_values(values: &[Value<'_>], column: &Column) -> Option<ArrayRef> {
    let (of, clamps) = (column.value_type, column.approximates);
    let int32 = |bytes: &[u8]| bytes.try_into().ok().map(i32::from_be_bytes);
    let int64 = |bytes: &[u8]| bytes.try_into().ok().map(i64::from_be_bytes);
    match of {
        ValueType::Boolean => Some(Arc::new(BooleanArray::from(each(values, |bytes| Some(bytes != [0]))?))),
        ValueType::Text => Some(Arc::new(StringViewArray::from(each(values, |bytes| str::from_utf8(bytes).ok())?))),
        ValueType::Binary => Some(Arc::new(BinaryArray::from(values.to_vec()))),
        ValueType::Int16 => numbers::<Int16Type>(values, of, |bytes| bytes.try_into().ok().map(i16::from_be_bytes)),
        ValueType::Int32 => numbers::<Int32Type>(values, of, int32),
        ValueType::Int64 => numbers::<Int64Type>(values, of, int64),
        ValueType::Float32 => numbers::<Float32Type>(values, of, |bytes| bytes.try_into().ok().map(f32::from_be_bytes)),
        ValueType::Float64 => numbers::<Float64Type>(values, of, |bytes| bytes.try_into().ok().map(f64::from_be_bytes)),
        ValueType::Decimal { precision, scale } => {
            numbers::<Decimal128Type>(values, of, |bytes| decode_numeric(bytes, precision, scale))
        }
        ValueType::Date => numbers::<Date32Type>(values, of, |bytes| match int32(bytes)? {
            i32::MIN => clamps.then_some(FIRST_DAY),
            i32::MAX => clamps.then_some(LAST_DAY),
            days => days.checked_add(EPOCH_DAYS),
        }),
        ValueType::Time => numbers::<Time64MicrosecondType>(values, of, |bytes| int64(bytes).filter(|us| *us < DAY_US)),
        ValueType::Timestamp { .. } => numbers::<TimestampMicrosecondType>(values, of, |bytes| match int64(bytes)? {
            i64::MIN => clamps.then_some(FIRST_US),
            i64::MAX => clamps.then_some(LAST_US),
            us => us.checked_add(i64::from(EPOCH_DAYS) * DAY_US),
        }),
        ValueType::Interval => numbers::<IntervalMonthDayNanoType>(values, of, |bytes| {
            let (us, days, months) = (int64(bytes.get(..8)?)?, int32(bytes.get(8..12)?)?, int32(bytes.get(12..)?)?);
            Some(IntervalMonthDayNano::new(months, days, us.checked_mul(1000)?))
        }),
    }
}

fn numbers<T: ArrowPrimitiveType>(
    values: &[Value<'_>],
    of: ValueType,
    decode: impl Fn(&[u8]) -> Option<T::Native>,
) -> Option<ArrayRef> {
    Some(Arc::new(PrimitiveArray::<T>::from_iter(each(values, decode)?).with_data_type(of.to_arrow())))
}

fn each<'a, T>(values: &[Value<'a>], decode: impl Fn(&'a [u8]) -> Option<T>) -> Option<Vec<Option<T>>> {
    values.iter().map(|value| value.map_or(Some(None), |bytes| decode(bytes).map(Some))).collect()
}
