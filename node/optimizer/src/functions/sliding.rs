//! Aggregates floats over a sliding window frame without subtraction.
//!
//! DataFusion subtracts the values that leave a frame. After a NaN or an infinity every later result
//! is then NaN, and after an outlier the small values are lost. This module keeps the frame as a
//! queue of two stacks, whose results depend on the values in the frame alone. A row costs a
//! constant time on average, whatever the size of the frame.

mod moments;
mod percentile;

pub(super) use moments::{STATISTICS, with_sliding_frames};
pub(super) use percentile::sliding_percentile;

use std::fmt::Debug;

use arrow::array::{Array, ArrayRef, AsArray};
use arrow::datatypes::Float64Type;
use datafusion::common::{Result as DfResult, ScalarValue, internal_err};
use datafusion::logical_expr::Accumulator;

pub(super) fn sliding_sum() -> Box<dyn Accumulator> {
    SlidingAccumulator::boxed(|total: Total| (total.count > 0).then_some(total.sum))
}

pub(super) fn sliding_average() -> Box<dyn Accumulator> {
    SlidingAccumulator::boxed(|total: Total| (total.count > 0).then(|| total.sum / total.count as f64))
}

/// What an aggregate keeps of some rows. The default is that of no rows.
trait Summary: Copy + Default + Debug + Send + Sync + 'static {
    /// Summarizes one row by its first and its last argument.
    fn of(first: f64, last: f64) -> Self;

    fn merge(self, later: Self) -> Self;
}

#[derive(Debug, Clone, Copy, Default)]
struct Total {
    sum: f64,
    count: u64,
}

impl Summary for Total {
    fn of(value: f64, _: f64) -> Self {
        Self { sum: value, count: 1 }
    }

    fn merge(self, later: Self) -> Self {
        Self { sum: self.sum + later.sum, count: self.count + later.count }
    }
}

#[derive(Debug)]
struct SlidingAccumulator<S> {
    /// The older rows, the oldest last. Each entry summarizes its row and the newer ones of this stack.
    older: Vec<S>,
    /// The newer rows, each by itself.
    newer: Vec<S>,
    all_newer: S,
    finish: fn(S) -> Option<f64>,
}

impl<S: Summary> SlidingAccumulator<S> {
    fn boxed(finish: fn(S) -> Option<f64>) -> Box<dyn Accumulator> {
        Box::new(Self { older: Vec::new(), newer: Vec::new(), all_newer: S::default(), finish })
    }

    fn pop(&mut self) {
        if self.older.is_empty() {
            let mut behind = S::default();
            for row in self.newer.drain(..).rev() {
                behind = row.merge(behind);
                self.older.push(behind);
            }
            self.all_newer = S::default();
        }
        self.older.pop();
    }
}

impl<S: Summary> Accumulator for SlidingAccumulator<S> {
    fn update_batch(&mut self, values: &[ArrayRef]) -> DfResult<()> {
        let [first, last] = [values.first(), values.last()].map(|values| values?.as_primitive_opt::<Float64Type>());
        let (Some(first), Some(last)) = (first, last) else { return internal_err!("a sliding frame takes floats") };
        for (first, last) in first.iter().zip(last) {
            let row = first.zip(last).map_or_else(S::default, |(first, last)| S::of(first, last));
            self.newer.push(row);
            self.all_newer = self.all_newer.merge(row);
        }
        Ok(())
    }

    fn retract_batch(&mut self, values: &[ArrayRef]) -> DfResult<()> {
        (0..values[0].len()).for_each(|_| self.pop());
        Ok(())
    }

    fn supports_retract_batch(&self) -> bool {
        true
    }

    fn evaluate(&mut self) -> DfResult<ScalarValue> {
        let all = self.older.last().copied().unwrap_or_default().merge(self.all_newer);
        Ok(ScalarValue::Float64((self.finish)(all)))
    }

    fn state(&mut self) -> DfResult<Vec<ScalarValue>> {
        internal_err!("a sliding frame has no partial state")
    }

    fn merge_batch(&mut self, _: &[ArrayRef]) -> DfResult<()> {
        internal_err!("a sliding frame has no partial state")
    }

    fn size(&self) -> usize {
        size_of_val(self) + (self.older.capacity() + self.newer.capacity()) * size_of::<S>()
    }
}
