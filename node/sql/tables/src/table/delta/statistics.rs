//! Skips the files of a Delta table by the statistics in its log, and estimates scans.
//!
//! Writers truncate text and times, round decimals and ignore NaN. So bounds are widened or left
//! out, and never taken for values that a file holds. Only row counts are exact.

use std::collections::HashSet;
use std::sync::Arc;

use arrow::array::{Array, ArrayRef, AsArray, BooleanArray, StringArray, UInt64Array, new_null_array};
use arrow::compute::{SortOptions, cast, sort_limit, take};
use arrow::datatypes::{DataType, Schema, SchemaRef, TimestampMicrosecondType};
use datafusion::catalog::Session;
use datafusion::common::pruning::PruningStatistics;
use datafusion::common::stats::Precision;
use datafusion::common::{Column, ColumnStatistics, DFSchema, Result as DfResult, ScalarValue, Statistics};
use datafusion::logical_expr::Expr;
use datafusion::physical_optimizer::pruning::PruningPredicateBuilder;
use serde_json::Value;

use super::DeltaFile;
use crate::delta_scan::ColumnSource;
use crate::parquet_scan::has_range;
use crate::table::PathColumns;

/// A double holds a decimal exactly enough while its digits, as an integer, are below this.
const EXACT_DECIMAL_MAX: f64 = 1e15;

/// The estimated size of a value whose type has no fixed width.
const VARIABLE_VALUE_BYTES: usize = 32;

/// The statistics of all files of a table. Arrays have a row for each file, and NULL for unknown.
#[derive(Debug)]
pub(super) struct LogStatistics {
    schema: SchemaRef,
    /// Deleted rows included.
    rows: UInt64Array,
    deleted_rows: Vec<u64>,
    columns: Vec<ColumnBounds>,
}

#[derive(Debug)]
struct ColumnBounds {
    lower: ArrayRef,
    upper: ArrayRef,
    nulls: UInt64Array,
}

#[derive(Clone, Copy, PartialEq)]
enum Side {
    Lower,
    Upper,
}

impl LogStatistics {
    pub(super) fn new(
        schema: &SchemaRef,
        sources: &[ColumnSource],
        stored: &Schema,
        constants: &PathColumns,
        files: &[DeltaFile],
    ) -> Self {
        let parse = |file: &DeltaFile| file.statistics.as_deref().and_then(|json| json.parse().ok());
        let parsed: Vec<Value> = files.iter().map(|file| parse(file).unwrap_or_default()).collect();
        let rows: UInt64Array = parsed.iter().map(|file| file["numRecords"].as_u64()).collect();
        let column = |data_type: &DataType, source: &ColumnSource| match *source {
            ColumnSource::Stored(at) => {
                let name = stored.field(at).name();
                let values = |key: &'static str| parsed.iter().map(move |file| &file[key][name]);
                ColumnBounds {
                    lower: bounds(values("minValues"), data_type, Side::Lower),
                    upper: bounds(values("maxValues"), data_type, Side::Upper),
                    // Some writers count empty lists and NULL elements too.
                    nulls: values("nullCount").map(|it| it.as_u64().filter(|_| !data_type.is_nested())).collect(),
                }
            }
            ColumnSource::Constant(at) => {
                let texts: StringArray = (0..files.len()).map(|file| constants.text(file)[at].as_deref()).collect();
                let nulls = texts.iter().zip(&rows).map(|(text, rows)| text.map_or(rows, |_| Some(0))).collect();
                let values = typed(&texts, data_type);
                ColumnBounds { lower: Arc::clone(&values), upper: values, nulls }
            }
            ColumnSource::RowPosition => {
                let unknown = new_null_array(data_type, files.len());
                ColumnBounds { lower: Arc::clone(&unknown), upper: unknown, nulls: UInt64Array::new_null(files.len()) }
            }
        };
        let columns = schema.fields().iter().zip(sources).map(|(field, source)| column(field.data_type(), source));
        let deleted = |file: &DeltaFile| file.deleted_rows.iter().map(|run| run.end - run.start).sum();
        let (columns, deleted_rows) = (columns.collect(), files.iter().map(deleted).collect());
        Self { schema: Arc::clone(schema), rows, deleted_rows, columns }
    }

    /// Returns for each file whether it may have rows that pass all filters.
    pub(super) fn match_files(&self, session: &dyn Session, filters: &[Expr]) -> DfResult<Vec<bool>> {
        let mut wanted = vec![true; self.rows.len()];
        let schema = DFSchema::try_from(Arc::clone(&self.schema))?;
        for filter in filters.iter().filter(|filter| !filter.is_volatile()) {
            // A filter that cannot be evaluated here is still applied to the scan's rows.
            let Ok(filter) = session.create_physical_expr(filter.clone(), &schema) else { continue };
            let pruning = PruningPredicateBuilder::new().with_file_schema(Arc::clone(&self.schema)).build(filter);
            let Some(Ok(may_pass)) = pruning.map(|pruning| pruning.prune(self)) else { continue };
            wanted.iter_mut().zip(may_pass).for_each(|(wanted, may_pass)| *wanted &= may_pass);
        }
        Ok(wanted)
    }

    /// Merges the statistics of some files.
    pub(super) fn of_files(&self, files: &[usize]) -> Statistics {
        let sum = |counts: &UInt64Array| {
            let add = |sum: u64, file: &usize| sum.checked_add(counts.is_valid(*file).then(|| counts.value(*file))?);
            files.iter().try_fold(0, add).map(|sum| sum as usize)
        };
        let deleted: u64 = files.iter().map(|file| self.deleted_rows[*file]).sum();
        let rows = sum(&self.rows).and_then(|rows| rows.checked_sub(deleted as usize));
        let indexes: UInt64Array = files.iter().map(|file| *file as u64).collect();
        let outermost = |bounds: &ArrayRef, descending| {
            let known = take(bounds, &indexes, None).ok().filter(|all| all.null_count() == 0 && !all.is_empty())?;
            let first = sort_limit(&known, Some(SortOptions { descending, nulls_first: false }), Some(1)).ok()?;
            ScalarValue::try_from_array(&first, 0).ok().filter(|value| !value.is_null())
        };
        let column = |data_type: &DataType, bounds: &ColumnBounds| {
            let value_bytes = data_type.primitive_width().unwrap_or(VARIABLE_VALUE_BYTES);
            ColumnStatistics::new_unknown()
                .with_min_value(outermost(&bounds.lower, false).map_or(Precision::Absent, Precision::Inexact))
                .with_max_value(outermost(&bounds.upper, true).map_or(Precision::Absent, Precision::Inexact))
                .with_null_count(estimate(sum(&bounds.nulls)))
                .with_byte_size(estimate(rows.map(|rows| rows.saturating_mul(value_bytes))))
        };
        let columns = self.schema.fields().iter().zip(&self.columns);
        Statistics {
            num_rows: rows.map_or(Precision::Absent, Precision::Exact),
            total_byte_size: Precision::Absent,
            column_statistics: columns.map(|(field, bounds)| column(field.data_type(), bounds)).collect(),
        }
    }

    pub(super) fn has_rows(&self, file: usize) -> bool {
        self.rows.is_valid(file) && self.rows.value(file) > self.deleted_rows[file]
    }

    fn column(&self, column: &Column) -> Option<&ColumnBounds> {
        self.columns.get(self.schema.index_of(&column.name).ok()?)
    }
}

impl PruningStatistics for LogStatistics {
    fn min_values(&self, column: &Column) -> Option<ArrayRef> {
        Some(Arc::clone(&self.column(column)?.lower))
    }

    fn max_values(&self, column: &Column) -> Option<ArrayRef> {
        Some(Arc::clone(&self.column(column)?.upper))
    }

    fn num_containers(&self) -> usize {
        self.rows.len()
    }

    fn null_counts(&self, column: &Column) -> Option<ArrayRef> {
        Some(Arc::new(self.column(column)?.nulls.clone()))
    }

    fn row_counts(&self) -> Option<ArrayRef> {
        Some(Arc::new(self.rows.clone()))
    }

    fn contained(&self, _: &Column, _: &HashSet<ScalarValue>) -> Option<BooleanArray> {
        None
    }
}

fn estimate(count: Option<usize>) -> Precision<usize> {
    count.map_or(Precision::Absent, Precision::Inexact)
}

/// Returns the lower and the upper bounds of a column, from the statistics of each file. NULL is unknown.
pub fn logged_bounds(statistics: &[Value], column: &str, data_type: &DataType) -> [ArrayRef; 2] {
    [("minValues", Side::Lower), ("maxValues", Side::Upper)]
        .map(|(key, side)| bounds(statistics.iter().map(|file| &file[key][column]), data_type, side))
}

/// Converts the files' JSON values into bounds that are true even if the writer rounded them.
fn bounds<'a>(values: impl Iterator<Item = &'a Value>, data_type: &DataType, side: Side) -> ArrayRef {
    let text = |value: &Value| match (value, data_type) {
        // It may be only the beginning of the greatest text.
        (Value::String(text), DataType::Utf8View) if side == Side::Upper => Some(format!("{text}{}", char::MAX)),
        (Value::String(text), _) => Some(text.clone()),
        (Value::Number(number), DataType::Decimal128(_, scale)) => {
            let number =
                number.as_f64().filter(|number| number.abs() * 10f64.powi((*scale).into()) < EXACT_DECIMAL_MAX)?;
            Some(format!("{number:.*}", scale.unsigned_abs().into()))
        }
        (Value::Number(number), _) if data_type.is_integer() => Some(number.to_string()),
        _ => None,
    };
    let bounds = typed(&values.map(text).collect(), data_type);
    match bounds.as_primitive_opt::<TimestampMicrosecondType>() {
        // Times are cut to milliseconds.
        Some(times) => {
            let slack = if side == Side::Upper { 999 } else { -999 };
            let widened = times.unary::<_, TimestampMicrosecondType>(|time| time.saturating_add(slack));
            Arc::new(widened.with_data_type(data_type.clone()))
        }
        None => bounds,
    }
}

/// Parses bounds. Those that do not parse, and those of a type that has no range, are unknown.
/// The bounds of intervals are those of their texts.
fn typed(texts: &StringArray, data_type: &DataType) -> ArrayRef {
    let is_ordered = has_range(data_type) && !matches!(data_type, DataType::Interval(_));
    let parsed = is_ordered.then(|| cast(texts, data_type).ok()).flatten();
    parsed.unwrap_or_else(|| new_null_array(data_type, texts.len()))
}
