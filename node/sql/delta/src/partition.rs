//! Writes partition values as the log and the folders' names have them.

use arrow::array::{Array, AsArray};
use arrow::compute::{CastOptions, cast_with_options};
use arrow::datatypes::{DataType, Date32Type, TimestampMicrosecondType};
use arrow::error::ArrowError;
use arrow::temporal_conversions::{date32_to_datetime, timestamp_us_to_datetime};
use arrow::util::display::array_value_to_string;
use chrono::{Datelike, NaiveDateTime};
use percent_encoding::{AsciiSet, NON_ALPHANUMERIC, utf8_percent_encode};
use shoal_formats::hive::NO_VALUE;
use shoal_types::{Error, Result};

use crate::storable_type;

const ESCAPED_IN_NAME: &AsciiSet = &NON_ALPHANUMERIC.remove(b'-').remove(b'_');
const ESCAPED_IN_VALUE: &AsciiSet = &ESCAPED_IN_NAME.remove(b'.');

/// The longest name or value in a folder's name. File systems allow 255 bytes for both.
const PART_BYTES_MAX: usize = 100;

/// The room for all partition folders of a file, within the 1,024 bytes of a key.
const FOLDERS_BYTES_MAX: usize = 600;

/// Serialises one value of a partition column; `None` is NULL.
///
/// # Errors
/// For the empty text, which Delta would read back as NULL, and for years beyond 1 to 9999.
pub fn partition_value(column: &dyn Array, row: usize) -> Result<Option<String>> {
    let value = plain_partition_value(column, row)?;
    if value.as_deref() == Some("") {
        let what = "the empty text cannot be a partition value, because Delta reads it back as NULL";
        return Err(Error::invalid(what, "store NULL with nullif(…, ''), or partition by another column"));
    }
    Ok(value)
}

/// Like [`partition_value`], for files without a log: the empty text is a value too.
pub fn plain_partition_value(column: &dyn Array, row: usize) -> Result<Option<String>> {
    let refuse = |what: String| Error::invalid(what, "replace such values, or partition by another column");
    let failed = |error: ArrowError| refuse(format!("a partition value cannot be stored: {error}"));
    let stored = storable_type(column.data_type()).unwrap_or(DataType::Utf8);
    let strict = CastOptions { safe: false, ..Default::default() };
    let value = cast_with_options(&column.slice(row, 1), &stored, &strict).map_err(failed)?;
    if value.is_null(0) {
        return Ok(None);
    }
    let format = |time, pattern| {
        format_time(time, pattern).ok_or_else(|| refuse("a partition's year must be between 1 and 9999".into()))
    };
    let text = match &stored {
        DataType::Date32 => format(date32_to_datetime(value.as_primitive::<Date32Type>().value(0)), "%Y-%m-%d")?,
        DataType::Timestamp(_, zone) => {
            let time = timestamp_us_to_datetime(value.as_primitive::<TimestampMicrosecondType>().value(0));
            format(time, if zone.is_some() { "%Y-%m-%dT%H:%M:%S%.6fZ" } else { "%Y-%m-%d %H:%M:%S%.6f" })?
        }
        DataType::Float32 | DataType::Float64 => {
            array_value_to_string(&value, 0).map_err(failed)?.replace("inf", "Infinity")
        }
        _ => array_value_to_string(&value, 0).map_err(failed)?,
    };
    Ok(Some(text))
}

/// The folder of a partition's files, such as `day=2026-01-01/region=a%2Fb/`.
///
/// Long names and values are shortened. Readers take the values from the log.
pub fn partition_folder(names: &[String], values: &[Option<String>]) -> String {
    let bytes_max = (FOLDERS_BYTES_MAX / (2 * names.len().max(1))).clamp(26, PART_BYTES_MAX);
    let part = |text: &str, escaped: &'static AsciiSet| {
        let whole = utf8_percent_encode(text, escaped).to_string();
        if whole.len() <= bytes_max {
            return whole;
        }
        let start = &whole[..bytes_max - 13];
        // An escape has three bytes, and must not be cut.
        let end = start.rfind('%').filter(|at| at + 3 > start.len()).unwrap_or(start.len());
        format!("{}-{}", &start[..end], &blake3::hash(text.as_bytes()).to_hex()[..12])
    };
    let mut folder = String::new();
    for (name, value) in names.iter().zip(values) {
        let value = part(value.as_deref().unwrap_or(NO_VALUE), ESCAPED_IN_VALUE);
        let next = format!("{}={value}/", part(name, ESCAPED_IN_NAME));
        if folder.len() + next.len() > FOLDERS_BYTES_MAX {
            break;
        }
        folder += &next;
    }
    folder
}

/// Formats a time, unless its year has no four digits: other engines would not parse it.
pub(crate) fn format_time(time: Option<NaiveDateTime>, pattern: &str) -> Option<String> {
    time.filter(|time| (1..=9999).contains(&time.year())).map(|time| time.format(pattern).to_string())
}
