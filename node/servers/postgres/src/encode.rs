//! Writes Arrow's values in PostgreSQL's text and binary forms. Each column chooses its writer once for a batch.

mod nested;
mod numbers;
mod times;

use std::io::Write;

use arrow::array::timezone::Tz;
use arrow::array::{Array, ArrayRef, ArrowPrimitiveType, AsArray, RecordBatch};
use arrow::buffer::NullBuffer;
use arrow::compute::{CastOptions, cast_with_options};
use arrow::datatypes::{DataType, Float32Type, Float64Type, Int16Type, Int32Type, Int64Type, UInt32Type};
use shoal_sql::postgres::{ColumnType, PgType, is_bare_numeric};

pub(crate) use self::times::{EPOCH_DAYS, EPOCH_US};
use crate::error::{PgError, Result};
use crate::rows::Column;

/// The format codes of a message: none for text, one for all values, or one for each.
#[derive(Debug, Clone, Default)]
pub(crate) struct Formats(pub Vec<i16>);

impl Formats {
    pub(crate) fn all(is_binary: bool) -> Self {
        Self(vec![is_binary.into()])
    }

    pub(crate) fn check(&self, values: usize) -> Result<()> {
        if self.0.len() > 1 && self.0.len() != values || self.0.iter().any(|code| !(0..=1).contains(code)) {
            return Err(PgError::protocol(format!("the format codes do not fit {values} values")));
        }
        Ok(())
    }

    pub(crate) fn is_binary(&self, at: usize) -> bool {
        self.0.get(at).or(self.0.first()) == Some(&1)
    }
}

/// Appends the value of a row.
type ValueWriter = Box<dyn Fn(usize, &mut Vec<u8>) + Send + Sync>;

pub(crate) struct ColumnEncoder {
    nulls: Option<NullBuffer>,
    writer: ValueWriter,
}

impl ColumnEncoder {
    pub(crate) fn all_of(batch: &RecordBatch, columns: &[Column], formats: &Formats, zone: Tz) -> Result<Vec<Self>> {
        let encoder = |(at, (values, column)): (usize, (&ArrayRef, &Column))| {
            Self::new(values, column.pg_type, formats.is_binary(at), zone)
                .map_err(|error| error.within(format!("column {}", column.name)))
        };
        batch.columns().iter().zip(columns).enumerate().map(encoder).collect()
    }

    pub(crate) fn new(values: &ArrayRef, pg_type: ColumnType, is_binary: bool, zone: Tz) -> Result<Self> {
        let writer = match (pg_type.base, is_binary) {
            _ if values.data_type().is_null() => Box::new(|_, _: &mut Vec<u8>| {}),
            _ if pg_type.without_vector().is_array => nested::array(values, pg_type, is_binary, zone)?,
            (PgType::BOOL, _) => {
                let (values, bytes) = (cast(values, &DataType::Boolean)?, if is_binary { [0, 1] } else { *b"ft" });
                let values = values.as_boolean().clone();
                Box::new(move |row, out: &mut Vec<u8>| out.push(bytes[usize::from(values.value(row))]))
            }
            (PgType::INT2, true) => primitive::<Int16Type>(values, |it, out| out.extend(it.to_be_bytes()))?,
            (PgType::INT4, true) => primitive::<Int32Type>(values, |it, out| out.extend(it.to_be_bytes()))?,
            (PgType::INT8, true) => primitive::<Int64Type>(values, |it, out| out.extend(it.to_be_bytes()))?,
            (PgType::OID, true) => primitive::<UInt32Type>(values, |it, out| out.extend(it.to_be_bytes()))?,
            (PgType::FLOAT4, true) => primitive::<Float32Type>(values, |it, out| out.extend(it.to_be_bytes()))?,
            (PgType::FLOAT8, true) => primitive::<Float64Type>(values, |it, out| out.extend(it.to_be_bytes()))?,
            (PgType::FLOAT4, false) => primitive::<Float32Type>(values, |it, out| numbers::float(it, 1e6, out))?,
            (PgType::FLOAT8, false) => primitive::<Float64Type>(values, |it, out| numbers::float(it, 1e15, out))?,
            (PgType::NUMERIC, _) if is_bare_numeric(values.data_type()) => match is_binary {
                true => text(values, |it, out| numbers::binary_numeric(numbers::without_zeros(it), out))?,
                false => text(values, |it, out| out.extend_from_slice(numbers::without_zeros(it).as_bytes()))?,
            },
            (PgType::NUMERIC, true) => text(values, numbers::binary_numeric)?,
            (PgType::BYTEA, _) => bytes(values, is_binary)?,
            (PgType::DATE, _) => times::date(values, is_binary)?,
            (PgType::TIME, _) => times::time(values, is_binary)?,
            (PgType::TIMESTAMP, _) => times::timestamp(values, is_binary, None)?,
            (PgType::TIMESTAMPTZ, _) => times::timestamp(values, is_binary, Some(zone))?,
            (PgType::INTERVAL, _) => times::interval(values, is_binary)?,
            (PgType::JSONB, _) => nested::jsonb(values, is_binary)?,
            (PgType::CHAR, true) => text(values, |it, out| out.push(it.bytes().next().unwrap_or(0)))?,
            _ => text(values, |it, out| out.extend_from_slice(it.as_bytes()))?,
        };
        Ok(Self { nulls: values.logical_nulls(), writer })
    }

    pub(crate) fn is_null(&self, row: usize) -> bool {
        self.nulls.as_ref().is_some_and(|nulls| nulls.is_null(row))
    }

    /// Appends a value that is not NULL.
    pub(crate) fn write(&self, row: usize, out: &mut Vec<u8>) {
        (self.writer)(row, out);
    }

    /// Appends a value behind its length, which is -1 for NULL.
    fn write_with_length(&self, row: usize, out: &mut Vec<u8>) {
        out.extend_from_slice(&[0xff; 4]);
        if !self.is_null(row) {
            let start = out.len();
            self.write(row, out);
            let length = (out.len() - start) as u32;
            out[start - 4..start].copy_from_slice(&length.to_be_bytes());
        }
    }
}

/// Appends a row as both DataRow and the binary COPY have it.
pub(crate) fn write_tuple(columns: &[ColumnEncoder], row: usize, out: &mut Vec<u8>) {
    out.extend_from_slice(&(columns.len() as u16).to_be_bytes());
    columns.iter().for_each(|column| column.write_with_length(row, out));
}

/// Fails for a value that does not fit.
pub(crate) fn cast(values: &ArrayRef, to: &DataType) -> Result<ArrayRef> {
    Ok(cast_with_options(values, to, &CastOptions { safe: false, ..CastOptions::default() })?)
}

fn primitive<T: ArrowPrimitiveType>(
    values: &ArrayRef,
    write: impl Fn(T::Native, &mut Vec<u8>) + Send + Sync + 'static,
) -> Result<ValueWriter> {
    let values = cast(values, &T::DATA_TYPE)?.as_primitive::<T>().values().clone();
    Ok(Box::new(move |row, out| write(values[row], out)))
}

fn text(values: &ArrayRef, write: impl Fn(&str, &mut Vec<u8>) + Send + Sync + 'static) -> Result<ValueWriter> {
    let values = cast(values, &DataType::Utf8View)?.as_string_view().clone();
    Ok(Box::new(move |row, out| write(values.value(row), out)))
}

fn bytes(values: &ArrayRef, is_binary: bool) -> Result<ValueWriter> {
    let values = cast(values, &DataType::BinaryView)?.as_binary_view().clone();
    Ok(Box::new(move |row, out| match is_binary {
        true => out.extend_from_slice(values.value(row)),
        false => print(out, format_args!("\\x{}", data_encoding::HEXLOWER.encode(values.value(row)))),
    }))
}

fn print(out: &mut Vec<u8>, text: std::fmt::Arguments) {
    // Writing to a vector cannot fail.
    let _ = out.write_fmt(text);
}
