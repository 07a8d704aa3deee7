//! Derives a data file's statistics for the log from its Parquet footer.

use arrow::array::{Array, ArrayRef, AsArray};
use arrow::compute::{SortOptions, cast, sort_limit};
use arrow::datatypes::{DataType, Date32Type, Decimal128Type, Float64Type, Schema, TimestampMicrosecondType};
use arrow::temporal_conversions::{date32_to_datetime, timestamp_ms_to_datetime};
use arrow::util::display::array_value_to_string;
use parquet::arrow::arrow_reader::statistics::StatisticsConverter;
use parquet::file::metadata::ParquetMetaData;
use serde_json::json;

use crate::partition::format_time;

/// How many columns get statistics, as in other engines.
pub(crate) const COLUMNS_MAX: usize = 32;

/// The longest text that is kept as a bound.
const TEXT_BYTES_MAX: usize = 128;

/// Some readers parse decimals as doubles, which hold 15 digits.
const DECIMAL_MAX: u128 = 10u128.pow(15);

#[derive(Clone, Copy, PartialEq)]
enum BoundSide {
    Lower,
    Upper,
}

/// Delta's statistics, as JSON, of a file with the columns of `schema`.
///
/// Bounds are true or absent: times are rounded outwards, and a column with NaN has none.
/// With `chosen`, only the columns at those positions have statistics.
pub fn file_statistics(footer: &ParquetMetaData, schema: &Schema, chosen: Option<&[usize]>) -> String {
    let (groups, file) = (footer.row_groups(), footer.file_metadata());
    let (mut minimums, mut maximums, mut null_counts) = (Vec::new(), Vec::new(), Vec::new());
    let fields = schema
        .fields()
        .iter()
        .enumerate()
        .filter(|(at, field)| !field.data_type().is_nested() && chosen.is_none_or(|chosen| chosen.contains(at)));
    for (_, field) in fields.take(chosen.map_or(COLUMNS_MAX, <[_]>::len)) {
        let Ok(column) = StatisticsConverter::try_new(field.name(), schema, file.schema_descr()) else { continue };
        let column =
            column.with_missing_null_counts_as_zero(false).with_column_orders(file.column_orders().map(|all| &all[..]));
        let Some(nulls) = column.row_group_null_counts(groups).ok().filter(|nulls| nulls.null_count() == 0) else {
            continue;
        };
        let name = json!(field.name());
        null_counts.push(format!("{name}:{}", nulls.values().iter().sum::<u64>()));

        let with_values = groups.iter().zip(nulls.values()).filter(|(group, nulls)| group.num_rows() as u64 > **nulls);
        let with_values: Vec<_> = with_values.map(|(group, _)| group).collect();
        let groups = || with_values.iter().copied();
        let has_no_nan = || column.row_group_nan_counts(groups()).is_ok_and(|nans| nans.iter().all(|n| n == Some(0)));
        if field.data_type().is_floating() && !has_no_nan() {
            continue;
        }
        let lower = column.row_group_mins(groups()).ok().and_then(|all| bound(&all, BoundSide::Lower));
        let upper = column.row_group_maxes(groups()).ok().and_then(|all| bound(&all, BoundSide::Upper));
        if let Some((lower, upper)) = lower.zip(upper) {
            minimums.push(format!("{name}:{lower}"));
            maximums.push(format!("{name}:{upper}"));
        }
    }
    let rows: i64 = groups.iter().map(|group| group.num_rows()).sum();
    let (minimums, maximums, null_counts) = (minimums.join(","), maximums.join(","), null_counts.join(","));
    format!(
        r#"{{"numRecords":{rows},"minValues":{{{minimums}}},"maxValues":{{{maximums}}},"nullCount":{{{null_counts}}}}}"#
    )
}

/// The outermost of the row groups' bounds, as JSON.
fn bound(of_groups: &ArrayRef, side: BoundSide) -> Option<String> {
    if of_groups.is_empty() || of_groups.null_count() > 0 {
        return None;
    }
    let order = SortOptions { descending: side == BoundSide::Upper, nulls_first: false };
    let value = sort_limit(of_groups, Some(order), Some(1)).ok()?;
    let text = || array_value_to_string(&value, 0).ok();
    let quoted = |text: String| json!(text).to_string();
    match value.data_type() {
        kind if kind.is_integer() => text(),
        DataType::Float32 | DataType::Float64 => {
            let number = cast(&value, &DataType::Float64).ok()?.as_primitive::<Float64Type>().value(0);
            number.is_finite().then(|| json!(number).to_string())
        }
        DataType::Decimal128(..) => {
            text().filter(|_| value.as_primitive::<Decimal128Type>().value(0).unsigned_abs() < DECIMAL_MAX)
        }
        DataType::Utf8 | DataType::LargeUtf8 | DataType::Utf8View => {
            text().filter(|text| text.len() <= TEXT_BYTES_MAX).map(quoted)
        }
        DataType::Date32 => {
            format_time(date32_to_datetime(value.as_primitive::<Date32Type>().value(0)), "%Y-%m-%d").map(quoted)
        }
        DataType::Timestamp(_, zone) => {
            let micros = value.as_primitive_opt::<TimestampMicrosecondType>()?.value(0);
            let millis = micros.div_euclid(1000) + i64::from(side == BoundSide::Upper && micros % 1000 != 0);
            let pattern = if zone.is_some() { "%Y-%m-%dT%H:%M:%S%.3fZ" } else { "%Y-%m-%dT%H:%M:%S%.3f" };
            format_time(timestamp_ms_to_datetime(millis), pattern).map(quoted)
        }
        _ => None,
    }
}
