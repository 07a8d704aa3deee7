//! Turns batches into the text format of `COPY`. The server then converts each value to its column's type.

use std::ops::Range;
use std::sync::Arc;

use arrow::array::timezone::Tz;
use arrow::array::{Array, ArrayRef, AsArray, RecordBatch};
use arrow::compute::{CastOptions, cast_with_options};
use arrow::datatypes::{DataType, Date32Type, Field, Int64Type, IntervalMonthDayNanoType, IntervalUnit, TimeUnit};
use arrow::error::ArrowError;
use arrow::json::writer::{EncoderOptions, make_encoder};
use arrow::util::display::{ArrayFormatter, FormatOptions};
use bytes::Bytes;
use chrono::{DateTime, Datelike, TimeZone, Utc};
use data_encoding::HEXLOWER;
use shoal_arrow::type_names::sql_type_name;
use shoal_arrow::value_size::row_bytes;
use shoal_types::{Error, Result};
use tokio_postgres::types::Type;

/// Rows of about this size are encoded and sent at a time.
const PIECE_BYTES: usize = 1 << 20;

/// The text of each value of an array; `None` for NULL.
type Texts = Result<Vec<Option<String>>, ArrowError>;

/// Returns the type that a new table gives to a column.
pub(super) fn column_type(field: &Field) -> Result<String> {
    type_name(field.data_type()).ok_or_else(|| {
        let what = format!("{} is {}, which PostgreSQL lacks", field.name(), sql_type_name(field.data_type()));
        Error::invalid(what, "cast it to another type")
    })
}

fn type_name(of: &DataType) -> Option<String> {
    use DataType::*;
    let name = match of {
        Boolean => "boolean",
        Int8 | Int16 | UInt8 => "smallint",
        Int32 | UInt16 => "integer",
        Int64 | UInt32 => "bigint",
        UInt64 => "numeric(20)",
        Float16 | Float32 => "real",
        Float64 => "double precision",
        Decimal32(digits, scale) | Decimal64(digits, scale) | Decimal128(digits, scale) | Decimal256(digits, scale) => {
            return Some(format!("numeric({digits}, {scale})"));
        }
        Null | Utf8 | LargeUtf8 | Utf8View => "text",
        Binary | LargeBinary | BinaryView | FixedSizeBinary(_) => "bytea",
        Date32 | Date64 => "date",
        Time32(_) | Time64(_) => "time",
        Timestamp(_, None) => "timestamp",
        Timestamp(_, Some(_)) => "timestamptz",
        Interval(_) | Duration(_) => "interval",
        Dictionary(_, value) => return type_name(value),
        List(item) | LargeList(item) | FixedSizeList(item, _) if !item.data_type().is_nested() => {
            return Some(type_name(item.data_type())? + "[]");
        }
        List(_) | LargeList(_) | FixedSizeList(..) | Struct(_) | Map(..) => "jsonb",
        _ => return None,
    };
    Some(name.into())
}

/// Encodes the first rows of a range for columns of these types, and takes them off it.
pub(super) fn encode_rows(
    batch: &RecordBatch,
    rows: &mut Range<usize>,
    types: &[Type],
    zone: Option<&str>,
) -> Result<Bytes> {
    let count = (PIECE_BYTES * batch.num_rows() / row_bytes(batch).max(1)).clamp(1, rows.len());
    let column = |((field, values), to): ((&Arc<Field>, &ArrayRef), &Type)| {
        texts_for(&values.slice(rows.start, count), to, zone).map_err(|error| {
            Error::invalid(format!("{} cannot be written to a database: {error}", field.name()), "cast it to VARCHAR")
        })
    };
    let columns = batch.schema_ref().fields().iter().zip(batch.columns()).zip(types);
    let columns = columns.map(column).collect::<Result<Vec<_>>>()?;
    rows.start += count;
    let mut lines = Vec::new();
    for row in 0..count {
        for (at, column) in columns.iter().enumerate() {
            push_escaped(column[row].as_deref(), &mut lines);
            lines.push(if at + 1 == columns.len() { b'\n' } else { b'\t' });
        }
    }
    Ok(lines.into())
}

fn push_escaped(value: Option<&str>, line: &mut Vec<u8>) {
    let Some(text) = value else { return line.extend(b"\\N") };
    for byte in text.bytes() {
        match byte {
            b'\\' => line.extend(b"\\\\"),
            b'\n' => line.extend(b"\\n"),
            b'\r' => line.extend(b"\\r"),
            b'\t' => line.extend(b"\\t"),
            _ => line.push(byte),
        }
    }
}

/// Spells values for a column whose type may be of another kind.
fn texts_for(values: &ArrayRef, to: &Type, zone: Option<&str>) -> Texts {
    let (of, is_text) = (values.data_type(), matches!(*to, Type::TEXT | Type::VARCHAR | Type::BPCHAR));
    match (of, zone) {
        (DataType::Timestamp(unit, Some(_)), Some(zone)) if is_text => {
            shown_texts(&arrow::compute::cast(values, &DataType::Timestamp(*unit, Some(zone.into())))?)
        }
        _ if of.is_temporal() && is_text => shown_texts(values),
        _ if of.is_nested() && matches!(*to, Type::JSON | Type::JSONB) => json_texts(values),
        _ if (of.is_floating() || of.is_decimal()) && matches!(*to, Type::INT2 | Type::INT4 | Type::INT8) => {
            Ok(shown_texts(values)?.into_iter().map(|text| text.map(without_zero_fraction)).collect())
        }
        _ => texts_of(values, zone.map(str::parse).transpose()?),
    }
}

fn without_zero_fraction(mut number: String) -> String {
    number.truncate(number.trim_end_matches('0').strip_suffix('.').unwrap_or(&number).len());
    number
}

/// The server has the `zone` too, if there is one.
fn texts_of(values: &ArrayRef, zone: Option<Tz>) -> Texts {
    use DataType::*;
    let cast = |to: &DataType| cast_with_options(values, to, &CastOptions { safe: false, ..CastOptions::default() });
    match values.data_type() {
        Dictionary(_, value) => texts_of(&cast(value)?, zone),
        Binary | LargeBinary | BinaryView | FixedSizeBinary(_) => {
            let bytes = cast(&LargeBinary)?;
            each(values, &mut |row| Ok(format!("\\x{}", HEXLOWER.encode(bytes.as_binary::<i64>().value(row)))))
        }
        Date32 | Date64 => {
            let days = cast(&Date32)?.as_primitive::<Date32Type>().clone();
            each(values, &mut |row| {
                time_text(DateTime::from_timestamp(i64::from(days.value(row)) * 86_400, 0), "%m-%d")
            })
        }
        Timestamp(unit, own) => {
            let ticks = cast(&Int64)?.as_primitive::<Int64Type>().clone();
            // A column without a zone ignores the offset. One with a zone would otherwise take the server's.
            each(values, &mut |row| match (time_of(ticks.value(row), *unit), zone) {
                (time, None) => time_text(time, "%m-%d %H:%M:%S%.f+00"),
                (time, Some(_)) if own.is_none() => time_text(time, "%m-%d %H:%M:%S%.f"),
                (time, Some(zone)) => time_text(time.map(|it| it.with_timezone(&zone)), "%m-%d %H:%M:%S%.f%::z"),
            })
        }
        Interval(_) | Duration(_) => {
            let intervals = cast(&Interval(IntervalUnit::MonthDayNano))?;
            each(values, &mut |row| {
                let it = intervals.as_primitive::<IntervalMonthDayNanoType>().value(row);
                let (minutes, us) = (it.nanoseconds / 60_000_000_000, it.nanoseconds % 60_000_000_000 / 1000);
                Ok(format!("{:+} months {:+} days {minutes:+} minutes {us:+} microseconds", it.months, it.days))
            })
        }
        List(item) | LargeList(item) | FixedSizeList(item, _) if !item.data_type().is_nested() => {
            let lists = cast(&LargeList(Arc::clone(item)))?;
            each(values, &mut |row| texts_of(&lists.as_list::<i64>().value(row), zone).map(array_text))
        }
        nested if nested.is_nested() => json_texts(values),
        _ => shown_texts(values),
    }
}

fn shown_texts(values: &ArrayRef) -> Texts {
    let formatter = ArrayFormatter::try_new(values, &FormatOptions::new())?;
    each(values, &mut |row| formatter.value(row).try_to_string())
}

fn each(values: &ArrayRef, text: &mut dyn FnMut(usize) -> Result<String, ArrowError>) -> Texts {
    let nulls = values.logical_nulls();
    (0..values.len())
        .map(|row| nulls.as_ref().is_none_or(|it| it.is_valid(row)).then(|| text(row)).transpose())
        .collect()
}

fn time_of(ticks: i64, unit: TimeUnit) -> Option<DateTime<Utc>> {
    match unit {
        TimeUnit::Second => DateTime::from_timestamp(ticks, 0),
        TimeUnit::Millisecond => DateTime::from_timestamp_millis(ticks),
        TimeUnit::Microsecond => DateTime::from_timestamp_micros(ticks),
        TimeUnit::Nanosecond => Some(DateTime::from_timestamp_nanos(ticks)),
    }
}

/// `pattern` formats what follows the year.
fn time_text(time: Option<DateTime<impl TimeZone>>, pattern: &str) -> Result<String, ArrowError> {
    let time = time.ok_or_else(|| ArrowError::CastError("a date is out of range".into()))?.fixed_offset();
    let (is_common_era, year) = time.year_ce();
    Ok(format!("{year:04}-{}{}", time.format(pattern), if is_common_era { "" } else { " BC" }))
}

fn array_text(elements: Vec<Option<String>>) -> String {
    let quote = |text: String| format!("\"{}\"", text.replace('\\', "\\\\").replace('"', "\\\""));
    let elements: Vec<_> = elements.into_iter().map(|element| element.map_or_else(|| "NULL".into(), quote)).collect();
    format!("{{{}}}", elements.join(","))
}

fn json_texts(values: &ArrayRef) -> Texts {
    let field = Arc::new(Field::new("", values.data_type().clone(), true));
    let options = EncoderOptions::default().with_explicit_nulls(true);
    let mut encoder = make_encoder(&field, values, &options)?;
    each(values, &mut |row| {
        let mut json = Vec::new();
        encoder.encode(row, &mut json);
        Ok(String::from_utf8(json)?)
    })
}
