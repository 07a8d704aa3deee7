//! Merges the statistics in the footers of a table's files.

use arrow::datatypes::{DataType, Field, Schema, SchemaRef};
use datafusion::common::stats::Precision;
use datafusion::common::{ColumnStatistics, Result as DfResult, ScalarValue, Statistics};
use datafusion::datasource::physical_plan::parquet::metadata::DFParquetMetadata;

use super::ParquetFile;

/// Integers up to this are exact as a `DOUBLE`.
const EXACT_DOUBLE_MAX: i128 = 1 << 53;

/// Computes a table's statistics.
///
/// Each file's statistics are read with its own schema and then cast to the table's types. With any other schema, its
/// values would count as missing.
pub(super) fn of_table(files: &[ParquetFile], table: &Schema) -> DfResult<Statistics> {
    let mut merged = Statistics::new_unknown(table).with_num_rows(Precision::Exact(0));
    // Whether an earlier file has a value in each column.
    let mut has_values = vec![false; table.fields().len()];
    for (at, file) in files.iter().enumerate() {
        let own = DFParquetMetadata::statistics_from_parquet_metadata(&file.metadata, &file.schema)?;
        for ((column, field), has_values) in
            merged.column_statistics.iter_mut().zip(table.fields()).zip(&mut has_values)
        {
            let its = of_column(&own, &file.schema, field);
            // A file with only NULLs does not affect the minimum and maximum.
            if own.num_rows != its.null_count {
                (column.min_value, column.max_value) = match *has_values {
                    true => (column.min_value.min(&its.min_value), column.max_value.max(&its.max_value)),
                    false => (its.min_value, its.max_value),
                };
                *has_values = true;
            }
            if at == 0 {
                column.null_count = its.null_count;
                column.byte_size = its.byte_size;
                column.distinct_count = its.distinct_count;
            } else {
                column.null_count = column.null_count.add(&its.null_count);
                column.byte_size = column.byte_size.add(&its.byte_size);
                column.distinct_count = column.distinct_count.max(&its.distinct_count);
            }
        }
        merged.num_rows = merged.num_rows.add(&own.num_rows);
    }
    Ok(merged)
}

/// Returns the statistics of one file's column, in the table's type.
fn of_column(own: &Statistics, schema: &SchemaRef, field: &Field) -> ColumnStatistics {
    let Some((at, its)) = schema.column_with_name(field.name()) else {
        return ColumnStatistics::new_unknown().with_null_count(own.num_rows).with_byte_size(Precision::Exact(0));
    };
    let column = &own.column_statistics[at];
    if its.data_type().is_nested() {
        // Parquet has statistics only for the leaves of a nested column.
        return ColumnStatistics::new_unknown().with_byte_size(column.byte_size);
    }
    let bound = |bound: &Precision<ScalarValue>| match bound.get_value() {
        Some(value) if !value.is_null() => bound.cast_to(field.data_type()).unwrap_or(Precision::Absent),
        _ => Precision::Absent,
    };
    ColumnStatistics {
        min_value: bound(&column.min_value),
        max_value: bound(&column.max_value),
        // Writers may estimate it.
        distinct_count: column.distinct_count.to_inexact(),
        ..column.clone()
    }
}

/// Finds an integer that the table's `DOUBLE` column would round. Returns the file, the column and the number.
pub(super) fn find_inexact_integer<'a>(
    files: &'a [ParquetFile],
    table: &'a Schema,
) -> DfResult<Option<(usize, &'a str, i128)>> {
    let doubles: Vec<&Field> =
        table.fields().iter().map(AsRef::as_ref).filter(|field| *field.data_type() == DataType::Float64).collect();
    for (at, file) in files.iter().enumerate() {
        let wide: Vec<_> = doubles
            .iter()
            .filter_map(|field| file.schema.column_with_name(field.name()))
            .filter(|(_, its)| matches!(its.data_type(), DataType::Int64 | DataType::UInt64))
            .collect();
        if wide.is_empty() {
            continue;
        }
        let own = DFParquetMetadata::statistics_from_parquet_metadata(&file.metadata, &file.schema)?;
        for (column, its) in wide {
            let of = &own.column_statistics[column];
            let bounds = [&of.min_value, &of.max_value].into_iter().filter_map(|bound| whole(bound.get_value()?));
            if let Some(large) = bounds.into_iter().find(|bound| bound.abs() > EXACT_DOUBLE_MAX) {
                return Ok(Some((at, table.field_with_name(its.name())?.name(), large)));
            }
        }
    }
    Ok(None)
}

fn whole(value: &ScalarValue) -> Option<i128> {
    match value {
        ScalarValue::Int64(value) => value.map(i128::from),
        ScalarValue::UInt64(value) => value.map(i128::from),
        _ => None,
    }
}
