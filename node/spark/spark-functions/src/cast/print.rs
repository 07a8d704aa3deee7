//! Prints values as Spark does, for a cast to text and for `show`.

use std::fmt::{UpperExp, Write};
use std::sync::Arc;

use arrow::array::{Array, ArrayRef, AsArray, StringViewBuilder};
use arrow::buffer::OffsetBuffer;
use arrow::datatypes::*;
use datafusion::common::Result;
use shoal_arrow::error::external;
use shoal_spark_plan::SparkType;

use super::arrays::usual_layout;
use crate::datetime::{self, SparkTimeZone};

/// Appends the text of one row.
type Printer = Box<dyn Fn(&mut String, usize)>;

#[derive(Clone, Copy)]
struct Style {
    zone: SparkTimeZone,
    is_for_show: bool,
}

pub(super) fn texts(array: &ArrayRef, zone: SparkTimeZone) -> Result<ArrayRef> {
    print_all(array, Style { zone, is_for_show: false })
}

pub(super) fn shown(array: &ArrayRef, zone: SparkTimeZone) -> Result<ArrayRef> {
    print_all(array, Style { zone, is_for_show: true })
}

fn print_all(array: &ArrayRef, style: Style) -> Result<ArrayRef> {
    let (print, nulls) = (printer(array, style)?, array.logical_nulls().filter(|_| !style.is_for_show));
    let (mut texts, mut text) = (StringViewBuilder::with_capacity(array.len()), String::new());
    for row in 0..array.len() {
        if nulls.as_ref().is_some_and(|nulls| nulls.is_null(row)) {
            texts.append_null();
        } else {
            text.clear();
            print(&mut text, row);
            texts.try_append_value(&text)?;
        }
    }
    Ok(Arc::new(texts.finish()))
}

fn printer(array: &ArrayRef, style: Style) -> Result<Printer> {
    let of = SparkType::of(array.data_type()).map_err(external)?;
    let array = usual_layout(array, &of)?;
    let (nulls, print) = (array.logical_nulls(), value_printer(array, &of, style)?);
    Ok(Box::new(move |out, row| match nulls.as_ref().is_some_and(|nulls| nulls.is_null(row)) {
        true => out.push_str(if style.is_for_show { "NULL" } else { "null" }),
        false => print(out, row),
    }))
}

fn value_printer(array: ArrayRef, of: &SparkType, style: Style) -> Result<Printer> {
    Ok(match *of {
        SparkType::Null => Box::new(|_, _| {}),
        SparkType::Boolean => Box::new(move |out, row| display(out, array.as_boolean().value(row))),
        SparkType::Byte => primitive::<Int8Type>(&array, display),
        SparkType::Short => primitive::<Int16Type>(&array, display),
        SparkType::Integer => primitive::<Int32Type>(&array, display),
        SparkType::Long => primitive::<Int64Type>(&array, display),
        SparkType::Float => primitive::<Float32Type>(&array, |out, value| out.push_str(&float_text(value))),
        SparkType::Double => primitive::<Float64Type>(&array, |out, value| out.push_str(&double_text(value))),
        SparkType::Decimal { scale, .. } => {
            primitive::<Decimal128Type>(&array, move |out, value| out.push_str(&decimal_text(value, scale)))
        }
        SparkType::String => Box::new(move |out, row| out.push_str(array.as_string_view().value(row))),
        SparkType::Binary => Box::new(move |out, row| match array.as_binary::<i32>().value(row) {
            bytes if style.is_for_show => display(out, format_args!("[{}]", hex_text(bytes, " "))),
            bytes => out.push_str(&String::from_utf8_lossy(bytes)),
        }),
        SparkType::Date => primitive::<Date32Type>(&array, datetime::write_date),
        SparkType::Timestamp | SparkType::TimestampNtz => {
            let zone = if *of == SparkType::Timestamp { style.zone } else { SparkTimeZone::UTC };
            primitive::<TimestampMicrosecondType>(&array, move |out, at| datetime::write_timestamp(out, at, zone))
        }
        SparkType::Time => primitive::<Time64NanosecondType>(&array, datetime::write_time),
        SparkType::YearMonthInterval => primitive::<IntervalYearMonthType>(&array, datetime::write_year_month),
        SparkType::DayTimeInterval => primitive::<DurationMicrosecondType>(&array, datetime::write_day_time),
        SparkType::CalendarInterval => primitive::<IntervalMonthDayNanoType>(&array, datetime::write_calendar_interval),
        SparkType::Array { .. } => {
            let list = array.as_list::<i32>();
            sequence(list.offsets().clone(), printer(list.values(), style)?, ['[', ']'])
        }
        SparkType::Map { .. } => {
            let map = array.as_map();
            let (key, value) = (printer(map.keys(), style)?, printer(map.values(), style)?);
            let entry = move |out: &mut String, row| {
                key(out, row);
                out.push_str(" -> ");
                value(out, row);
            };
            sequence(map.offsets().clone(), Box::new(entry), ['{', '}'])
        }
        SparkType::Struct(_) => {
            let fields = array.as_struct().columns().iter().map(|column| printer(column, style));
            let fields = fields.collect::<Result<Vec<_>>>()?;
            Box::new(move |out, row| enclose(out, &fields, |out, field| field(out, row), ['{', '}']))
        }
    })
}

fn primitive<T: ArrowPrimitiveType>(array: &ArrayRef, write: impl Fn(&mut String, T::Native) + 'static) -> Printer {
    let values = array.as_primitive::<T>().clone();
    Box::new(move |out, row| write(out, values.value(row)))
}

fn sequence(offsets: OffsetBuffer<i32>, element: Printer, brackets: [char; 2]) -> Printer {
    Box::new(move |out, row| enclose(out, offsets[row] as usize..offsets[row + 1] as usize, &element, brackets))
}

fn enclose<T>(out: &mut String, items: impl IntoIterator<Item = T>, write: impl Fn(&mut String, T), ends: [char; 2]) {
    out.push(ends[0]);
    for (index, item) in items.into_iter().enumerate() {
        out.push_str(if index > 0 { ", " } else { "" });
        write(out, item);
    }
    out.push(ends[1]);
}

fn display(out: &mut String, value: impl std::fmt::Display) {
    // Writing to a string cannot fail.
    let _ = write!(out, "{value}");
}

/// Returns two capital hexadecimal digits for each byte.
pub(crate) fn hex_text(bytes: &[u8], separator: &str) -> String {
    let mut text = String::with_capacity(bytes.len() * (2 + separator.len()));
    for (index, byte) in bytes.iter().enumerate() {
        display(&mut text, format_args!("{}{byte:02X}", if index > 0 { separator } else { "" }));
    }
    text
}

/// Returns all digits of a decimal, without an exponent.
pub fn decimal_text(unscaled: i128, scale: i8) -> String {
    let Ok(scale @ 1..) = usize::try_from(scale) else { return unscaled.to_string() };
    let digits = format!("{:01$}", unscaled.unsigned_abs(), scale + 1);
    let (whole, fraction) = digits.split_at(digits.len() - scale);
    format!("{}{whole}.{fraction}", if unscaled < 0 { "-" } else { "" })
}

/// Returns Java's text of a double: `1.0`, `0.001`, `1.0E7`.
pub fn double_text(value: f64) -> String {
    java_text(value)
}

/// Like [`double_text`].
pub fn float_text(value: f32) -> String {
    java_text(value)
}

fn java_text<T: Copy + Into<f64> + UpperExp + std::fmt::Debug>(value: T) -> String {
    let wide: f64 = value.into();
    if wide.is_infinite() {
        return if wide < 0.0 { "-Infinity" } else { "Infinity" }.into();
    }
    if wide.is_nan() || wide == 0.0 || (1e-3..1e7).contains(&wide.abs()) {
        return format!("{value:?}");
    }
    let shortest = format!("{value:E}");
    if shortest.contains('.') { shortest } else { format!("{value:.1E}") }
}
