//! The rows of a batch that have passed all conditions so far.

use arrow::array::{BooleanArray, UInt32Array};
use arrow::buffer::BooleanBuffer;
use arrow::compute::FilterBuilder;
use arrow::error::ArrowError;

use super::compact::CompactArray;

/// Once at most this share of the rows is left, later conditions see only those.
const SPARSE_SHARE: usize = 4;

#[derive(Debug, Clone)]
pub(super) enum SelectedRows {
    All(usize),
    /// Most rows. It is cheaper to test the others too than to gather these.
    Mask(BooleanBuffer),
    Rows(UInt32Array),
}

impl SelectedRows {
    pub(super) fn count(&self) -> usize {
        match self {
            Self::All(rows) => *rows,
            Self::Mask(mask) => mask.count_set_bits(),
            Self::Rows(rows) => rows.len(),
        }
    }

    /// Returns the number of rows that the next condition tests.
    pub(super) fn candidates(&self) -> usize {
        match self {
            Self::All(rows) => *rows,
            Self::Mask(mask) => mask.len(),
            Self::Rows(rows) => rows.len(),
        }
    }

    /// Returns a column's values in the rows that the next condition tests.
    pub(super) fn gather(&self, column: &CompactArray) -> Result<CompactArray, ArrowError> {
        match self {
            Self::All(_) | Self::Mask(_) => Ok(column.clone()),
            Self::Rows(rows) => column.take(rows),
        }
    }

    /// Keeps those of the tested rows that have passed.
    pub(super) fn keep(self, passed: BooleanBuffer) -> Self {
        let mask = match self {
            Self::All(_) => passed,
            Self::Mask(mask) => &mask & &passed,
            Self::Rows(_) => return self.keep_listed(&passed),
        };
        match mask.count_set_bits() {
            count if count == mask.len() => Self::All(count),
            count if count * SPARSE_SHARE > mask.len() => Self::Mask(mask),
            _ => Self::Rows(listed(&mask, |at| at as u32)),
        }
    }

    /// Does the same, and lists the rows however many they are.
    pub(super) fn keep_listed(self, passed: &BooleanBuffer) -> Self {
        Self::Rows(match self {
            Self::All(_) => listed(passed, |at| at as u32),
            Self::Mask(mask) => listed(&(&mask & passed), |at| at as u32),
            Self::Rows(rows) => listed(passed, |at| rows.values()[at]),
        })
    }

    /// Returns the selected rows of columns.
    pub(super) fn apply(&self, columns: &[&CompactArray]) -> Result<Vec<CompactArray>, ArrowError> {
        let Self::Mask(mask) = self else {
            return columns.iter().map(|column| self.gather(column)).collect();
        };
        let filter = FilterBuilder::new(&BooleanArray::new(mask.clone(), None));
        let filter = if columns.len() > 1 { filter.optimize().build() } else { filter.build() };
        columns.iter().map(|column| Ok(column.with_rows(filter.filter(column.rows())?))).collect()
    }
}

fn listed(mask: &BooleanBuffer, row: impl Fn(usize) -> u32) -> UInt32Array {
    let mut rows = Vec::with_capacity(mask.count_set_bits());
    rows.extend(mask.set_indices().map(row));
    rows.into()
}
