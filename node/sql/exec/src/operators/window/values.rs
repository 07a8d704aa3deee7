//! Picks the first or the last value of each frame. `lag` and `lead` do so with a frame of one row.

use std::collections::VecDeque;
use std::ops::Range;
use std::sync::Arc;

use arrow::array::{Array, ArrayRef, RecordBatch};
use arrow::compute::interleave;
use datafusion::common::Result as DfResult;
use datafusion::physical_expr::PhysicalExpr;

use super::frames::{Frame, FrameEdge, RowPlaces};

/// The value at one end of a frame.
#[derive(Debug, Clone)]
pub struct FrameValue {
    pub argument: Arc<dyn PhysicalExpr>,
    pub frame: Frame,
    pub is_last: bool,
    pub ignores_nulls: bool,
    /// One value of the argument's type, for frames that have none.
    pub default: ArrayRef,
}

pub(super) struct ValuePicker {
    value: FrameValue,
    /// The rows that may yet be picked, in order.
    candidates: VecDeque<usize>,
    /// The arrays that hold the candidates, each with its rows.
    arrays: VecDeque<(Range<usize>, ArrayRef)>,
}

impl ValuePicker {
    pub(super) fn new(value: FrameValue) -> Self {
        Self { value, candidates: VecDeque::new(), arrays: VecDeque::new() }
    }

    pub(super) fn push(&mut self, batch: &RecordBatch, first: usize) -> DfResult<()> {
        let values = self.value.argument.evaluate(batch)?.into_array(batch.num_rows())?;
        let rows = first..first + values.len();
        match values.logical_nulls().filter(|_| self.value.ignores_nulls) {
            Some(nulls) => self.candidates.extend(nulls.valid_indices().map(|row| first + row)),
            None => self.candidates.extend(rows.clone()),
        }
        self.arrays.push_back((rows, values));
        Ok(())
    }

    pub(super) fn evaluate(&mut self, places: &RowPlaces) -> DfResult<ArrayRef> {
        let frames = places.frames(self.value.frame);
        let candidates = &mut self.candidates;
        let (mut arrays, mut rows) = (self.arrays.iter(), 0..0);
        let (mut sources, mut picks) = (vec![self.value.default.as_ref()], Vec::with_capacity(frames.len()));
        for frame in &frames {
            while candidates.front().is_some_and(|row| *row < frame.start)
                || (self.value.is_last && candidates.get(1).is_some_and(|next| *next < frame.end))
            {
                candidates.pop_front();
            }
            let Some(&row) = candidates.front().filter(|row| **row < frame.end) else {
                picks.push((0, 0));
                continue;
            };
            if row >= rows.end
                && let Some((its_rows, array)) = arrays.find(|(its_rows, _)| row < its_rows.end)
            {
                rows = its_rows.clone();
                sources.push(array.as_ref());
            }
            picks.push((sources.len() - 1, row - rows.start));
        }
        let picked = interleave(&sources, &picks)?;
        self.forget_before(frames.last().map_or(0, |frame| frame.end));
        Ok(picked)
    }

    /// Drops what no later frame can pick, given the end of the last one.
    fn forget_before(&mut self, end: usize) {
        let passed = self.candidates.partition_point(|row| *row < end);
        // Later frames of the partition begin with the same row.
        if self.value.frame.start == FrameEdge::PartitionStart && passed > 1 {
            self.candidates.drain(1..passed);
        }
        for nth in 0..2 {
            let candidate = self.candidates.get(nth).copied().unwrap_or(usize::MAX);
            while self.arrays.get(nth).is_some_and(|(rows, _)| rows.end <= candidate) {
                self.arrays.remove(nth);
            }
        }
    }
}
