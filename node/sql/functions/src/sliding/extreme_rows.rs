//! Computes `min` and `max` of strings and structs over frames, and so `arg_min` and `arg_max`.

use std::collections::VecDeque;
use std::ops::Range;
use std::sync::Arc;

use arrow::array::{Array, ArrayRef, new_null_array};
use arrow::compute::{SortOptions, interleave};
use arrow::datatypes::DataType;
use arrow::row::{Row, RowConverter, Rows, SortField};
use datafusion::common::Result as DfResult;

use super::fold::{Fold, FrameState};

/// The rows of a frame that no later one beats. The first is the least.
#[derive(Debug, Clone, Default)]
pub(super) struct Candidates {
    rows: VecDeque<(usize, Candidate)>,
    /// The numbers of the rows in the frame.
    frame: Range<usize>,
}

/// A row of a batch of values and their sort keys.
#[derive(Debug, Clone)]
pub(super) struct Candidate(Arc<(ArrayRef, Rows)>, usize);

/// Whether a copy of a value is small. The copies of a view share its bytes.
pub(super) fn is_supported(of: &DataType) -> bool {
    let is_small = |of: &DataType| of.is_primitive() || matches!(of, DataType::Boolean | DataType::Utf8View);
    match of {
        DataType::Struct(fields) => fields.iter().all(|field| is_small(field.data_type())),
        other => *other == DataType::Utf8View,
    }
}

pub(super) fn extremes(
    fold: &mut Fold<Candidates>,
    frames: &[Range<usize>],
    of: &DataType,
    is_max: bool,
) -> DfResult<ArrayRef> {
    // A NULL in a struct is greater than any value.
    let order = SortField::new_with_options(of.clone(), SortOptions { descending: is_max, nulls_first: is_max });
    let converter = RowConverter::new(vec![order])?;
    let read = |values: &[ArrayRef]| {
        let batch = Arc::new((Arc::clone(&values[0]), converter.convert_columns(values)?));
        Ok((0..values[0].len()).map(|row| Some(Candidate(Arc::clone(&batch), row))).collect())
    };
    let mut batches = vec![new_null_array(of, 1)];
    let places = fold.each_frame(frames, &read, |candidates| {
        let Some((_, Candidate(batch, row))) = candidates.rows.front() else { return (0, 0) };
        if !Arc::ptr_eq(&batches[batches.len() - 1], &batch.0) {
            batches.push(Arc::clone(&batch.0));
        }
        (batches.len() - 1, *row)
    })?;
    Ok(interleave(&batches.iter().map(AsRef::as_ref).collect::<Vec<_>>(), &places)?)
}

impl Candidate {
    fn key(&self) -> Row<'_> {
        self.0.1.row(self.1)
    }
}

impl FrameState for Candidates {
    type Row = Option<Candidate>;

    fn push(&mut self, row: Option<Candidate>, may_leave: bool) {
        if let Some(row) = row {
            while self.rows.pop_back_if(|(_, last)| last.key() > row.key()).is_some() {}
            if may_leave || self.rows.is_empty() {
                self.rows.push_back((self.frame.end, row));
            }
        }
        self.frame.end += 1;
    }

    fn pop(&mut self) {
        self.rows.pop_front_if(|(number, _)| *number == self.frame.start);
        self.frame.start += 1;
    }

    fn clear(&mut self) {
        self.rows.clear();
        self.frame = 0..0;
    }
}
