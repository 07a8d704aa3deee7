//! Compares the answers of two engines by their sums, whatever the order of rows and the types of numbers.

use arrow::array::{ArrayRef, AsArray, RecordBatch};
use arrow::compute::cast;
use arrow::compute::kernels::length::length;
use arrow::datatypes::{DataType, Float64Type};
use serde::Deserialize;

/// The tolerance for column sums: this fraction of the sum, or this much per row. Averages are
/// floats, whose last digits depend on the order of computation.
const DIFFERENCE_MAX: f64 = 1e-6;

/// An engine's summary of a result: time, row count and column sums.
#[derive(Debug, Deserialize)]
pub(crate) struct ResultSummary {
    pub(crate) seconds: f64,
    rows: usize,
    /// For each column of numbers, the sum of the finite ones.
    sums: Vec<Option<f64>>,
    /// The sum of their squares; for a column of texts, that of their squared lengths in bytes.
    #[serde(default)]
    squares: Vec<Option<f64>>,
    /// Only the answer of a mesh has one.
    pub(crate) fingerprint: Option<String>,
}

impl ResultSummary {
    pub(crate) fn of(seconds: f64, batches: &[RecordBatch]) -> Self {
        let columns = || batches.iter().take(1).flat_map(RecordBatch::columns).map(|it| it.data_type()).enumerate();
        let sums = columns().map(|(at, its)| its.is_numeric().then(|| total(batches, at, 1)));
        let squares = columns().map(|(at, its)| (its.is_numeric() || its.is_string()).then(|| total(batches, at, 2)));
        Self { seconds, rows: count_rows(batches), sums: sums.collect(), squares: squares.collect(), fingerprint: None }
    }

    /// Whether `batches` have the same row count and the same sums of numeric columns.
    pub(crate) fn matches(&self, batches: &[RecordBatch]) -> bool {
        count_rows(batches) == self.rows && self.are_near(&self.sums, |at| total(batches, at, 1))
    }

    /// Whether the sums of squares agree too. Plain sums do not change if a row is added to the wrong group.
    pub(crate) fn agrees_with(&self, other: &Self) -> bool {
        let or_zero = |totals: &[Option<f64>], at: usize| totals.get(at).copied().flatten().unwrap_or(0.0);
        self.rows == other.rows
            && self.are_near(&self.sums, |at| or_zero(&other.sums, at))
            && self.are_near(&self.squares, |at| or_zero(&other.squares, at))
    }

    /// Whether each of these totals is near the other answer's total of the same column.
    fn are_near(&self, totals: &[Option<f64>], other: impl Fn(usize) -> f64) -> bool {
        let is_near = |own: f64, other: f64| (own - other).abs() <= DIFFERENCE_MAX * own.abs().max(self.rows as f64);
        totals.iter().enumerate().all(|(at, own)| own.is_none_or(|own| is_near(own, other(at))))
    }
}

fn count_rows(batches: &[RecordBatch]) -> usize {
    batches.iter().map(RecordBatch::num_rows).sum()
}

/// The sum of a column's values, each raised to a power.
fn total(batches: &[RecordBatch], column: usize, power: i32) -> f64 {
    let sum = |numbers: ArrayRef| -> f64 {
        let numbers = numbers.as_primitive::<Float64Type>().iter().flatten();
        numbers.filter(|number| number.is_finite()).map(|number| number.powi(power)).sum()
    };
    batches.iter().filter_map(|batch| as_numbers(batch.columns().get(column)?)).map(sum).sum()
}

/// A text stands for its length.
fn as_numbers(column: &ArrayRef) -> Option<ArrayRef> {
    let column = if column.data_type().is_string() { &length(column).ok()? } else { column };
    cast(column, &DataType::Float64).ok()
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use arrow::array::{Int64Array, StringArray};

    use super::*;

    fn answer(keys: [&str; 2], sums: [i64; 2]) -> [RecordBatch; 1] {
        let keys: ArrayRef = Arc::new(StringArray::from(keys.to_vec()));
        [RecordBatch::try_from_iter([("key", keys), ("sum", Arc::new(Int64Array::from(sums.to_vec())))]).unwrap()]
    }

    #[test]
    fn squares_tell_apart_what_sums_do_not() {
        let summary = ResultSummary::of(0.0, &answer(["a", "bb"], [1, 5]));
        assert!(summary.agrees_with(&ResultSummary::of(0.0, &answer(["bb", "a"], [5, 1]))));
        for other in [answer(["a", "bb"], [2, 4]), answer(["a", "b"], [1, 5])] {
            assert!(summary.matches(&other) && !summary.agrees_with(&ResultSummary::of(0.0, &other)));
        }
        assert!(!summary.matches(&answer(["a", "bb"], [1, 6])));
    }
}
