//! An answer beside what a script expects.

use arrow::array::{Array, ArrayRef, RecordBatch};
use arrow::datatypes::DataType;
use arrow::util::display::{ArrayFormatter, DurationFormat, FormatOptions};
use sqllogictest::SortMode;

/// The rows as texts, in the form that scripts have.
pub(super) fn cells(batches: &[RecordBatch]) -> Vec<Vec<String>> {
    let rows = batches.iter().flat_map(|batch| {
        (0..batch.num_rows()).map(|row| batch.columns().iter().map(|column| cell(column, row)).collect())
    });
    rows.collect()
}

fn cell(column: &ArrayRef, row: usize) -> String {
    if column.is_null(row) || *column.data_type() == DataType::Null {
        return "NULL".into();
    }
    let options = FormatOptions::default().with_null("NULL").with_duration_format(DurationFormat::Pretty);
    let text = ArrayFormatter::try_new(column.as_ref(), &options).unwrap().value(row).to_string();
    match text.as_str() {
        "" => "(empty)".into(),
        "inf" => "Infinity".into(),
        "-inf" => "-Infinity".into(),
        text => text.trim_end_matches('\n').to_owned(),
    }
}

/// Whether the rows are those that are expected; the first that differs, if not.
pub(super) fn fits(rows: Vec<Vec<String>>, expected: &[String], sorted: SortMode) -> Result<(), String> {
    let (mut rows, mut expected): (Vec<String>, Vec<String>) = match sorted {
        SortMode::ValueSort => (rows.into_iter().flatten().collect(), expected.to_vec()),
        SortMode::NoSort | SortMode::RowSort => {
            (rows.into_iter().map(|row| row.join(" ")).collect(), expected.to_vec())
        }
    };
    if sorted != SortMode::NoSort {
        rows.sort_unstable();
        expected.sort_unstable();
    }
    if expected.iter().any(|line| line.contains("<slt:ignore>")) {
        return Ok(());
    }
    if rows.len() != expected.len() {
        return Err(format!("{} rows, not {}: {}", rows.len(), expected.len(), rows.join(" | ")));
    }
    match rows.iter().zip(&expected).find(|(row, line)| !same(row, line)) {
        None => Ok(()),
        Some((row, line)) => Err(format!("'{row}', not '{line}'")),
    }
}

/// Whether two rows are the same but for space, and for how numbers are written.
fn same(one: &str, other: &str) -> bool {
    let (mut one, mut other) = (one.split_whitespace(), other.split_whitespace());
    loop {
        match (one.next(), other.next()) {
            (None, None) => return true,
            (Some(one), Some(other)) if one == other || near(one, other) => {}
            _ => return false,
        }
    }
}

fn near(one: &str, other: &str) -> bool {
    let (Ok(one), Ok(other)) = (one.parse::<f64>(), other.parse::<f64>()) else { return false };
    one == other
        || (one.is_nan() && other.is_nan())
        || (one - other).abs() <= 1e-9 * one.abs().max(other.abs()).max(1.0)
}
