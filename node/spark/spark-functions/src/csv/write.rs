//! Converts rows to records.

use arrow::array::{Array, ArrayRef, AsArray, StringViewArray, StructArray};
use arrow::datatypes::{DataType, Date32Type, TimestampMicrosecondType};
use datafusion::common::Result;
use shoal_arrow::error::external;
use shoal_spark_plan::SparkType;

use super::CsvOptions;
use crate::CastMode;
use crate::cast::{cast_array, hex_text};
use crate::datetime::{DatetimePattern, MICROS_PER_DAY, SparkTimeZone};

/// Returns a record for each struct that is not NULL. `time_zone` is the session's.
pub(super) fn write_records(rows: &StructArray, options: &CsvOptions, time_zone: &str) -> Result<StringViewArray> {
    let columns = rows.columns().iter().map(|column| texts(column, options, time_zone)).collect::<Result<Vec<_>>>()?;
    let fields = |row| columns.iter().map(move |column| column.is_valid(row).then(|| column.value(row)));
    Ok((0..rows.len()).map(|row| rows.is_valid(row).then(|| join(fields(row), options))).collect())
}

fn texts(column: &ArrayRef, options: &CsvOptions, time_zone: &str) -> Result<StringViewArray> {
    let times = |micros: Vec<Option<i64>>, format: &Option<String>, default: &str, zone: SparkTimeZone| {
        let pattern = DatetimePattern::for_printing(format.as_deref().unwrap_or(default))?;
        let text = |time| {
            let mut text = String::new();
            pattern.write(&mut text, time, zone);
            text
        };
        Ok(micros.into_iter().map(|time| time.map(text)).collect())
    };
    let micros = || column.as_primitive::<TimestampMicrosecondType>().iter().collect();
    match SparkType::of(column.data_type()).map_err(external)? {
        SparkType::Date => {
            let midnight = |day: Option<i32>| Some(i64::from(day?).saturating_mul(MICROS_PER_DAY));
            let midnights = column.as_primitive::<Date32Type>().iter().map(midnight).collect();
            times(midnights, &options.date_format, "yyyy-MM-dd", SparkTimeZone::UTC)
        }
        SparkType::Timestamp => {
            times(micros(), &options.timestamp_format, "yyyy-MM-dd'T'HH:mm:ss.SSSXXX", options.zone)
        }
        SparkType::TimestampNtz => {
            times(micros(), &options.timestamp_ntz_format, "yyyy-MM-dd'T'HH:mm:ss.SSS", SparkTimeZone::UTC)
        }
        SparkType::Binary => {
            let bytes = arrow::compute::cast(column, &DataType::BinaryView)?;
            Ok(bytes.as_binary_view().iter().map(|bytes| Some(format!("[{}]", hex_text(bytes?, " ")))).collect())
        }
        // In either mode, a decimal below a millionth has an exponent.
        _ => Ok(cast_array(column, &DataType::Utf8View, CastMode::Legacy, time_zone)?.as_string_view().clone()),
    }
}

/// Returns the record of these fields, with quotes where they need them.
pub fn join<'a>(fields: impl IntoIterator<Item = Option<&'a str>>, options: &CsvOptions) -> String {
    let (quote, escape, mut record) = (char::from(options.quote), char::from(options.escape), String::new());
    for (at, field) in fields.into_iter().enumerate() {
        if at > 0 {
            record.push_str(&options.delimiter);
        }
        let mut text = field.unwrap_or(&options.null_value);
        if options.trims_start != Some(false) {
            text = text.trim_start_matches(|letter| letter <= ' ');
        }
        if options.trims_end != Some(false) {
            text = text.trim_end_matches(|letter| letter <= ' ');
        }
        let needs_quotes = options.quotes_all
            || text.contains(['\n', '\r', options.line_end])
            || text.contains(&options.delimiter)
            || text.starts_with(quote)
            || options.escapes_quotes && text.contains(quote)
            || at == 0 && text.starts_with(char::from(options.comment.unwrap_or(b'#')));
        if text.is_empty() && field.is_some() {
            record.push_str(options.empty_value.as_deref().unwrap_or("\"\""));
        } else if needs_quotes {
            record.push(quote);
            for letter in text.chars() {
                record.extend((letter == quote || letter == escape).then_some(escape).into_iter().chain([letter]));
            }
            record.push(quote);
        } else {
            record.push_str(text);
        }
    }
    record
}
