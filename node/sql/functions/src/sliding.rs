//! Aggregates floats over a sliding window frame without subtraction.
//!
//! DataFusion subtracts the values that leave a frame. After a NaN or an infinity every later result
//! is then NaN, and after an outlier the small values are lost. This module keeps the frame as a
//! queue of two stacks, whose results depend on the values in the frame alone. A row costs a
//! constant time on average, whatever the size of the frame.

mod extreme_rows;
mod fold;
mod frames;
mod moments;
mod percentile;
mod queue;
mod shape;
mod summaries;

pub use frames::{FrameAggregator, FrameKind};
pub(crate) use moments::{STATISTICS, with_sliding_frames};
pub(crate) use percentile::sliding_percentile;
pub(crate) use shape::functions as shape_functions;

use arrow::array::{Array, ArrayRef, AsArray};
use arrow::datatypes::Float64Type;
use datafusion::common::{Result as DfResult, ScalarValue, internal_err};
use datafusion::logical_expr::Accumulator;

use self::queue::{FrameSummary, SummaryQueue};

pub(crate) fn sliding_sum() -> Box<dyn Accumulator> {
    SlidingAccumulator::boxed(|total: Total| (total.count > 0).then_some(total.sum))
}

pub(crate) fn sliding_average() -> Box<dyn Accumulator> {
    SlidingAccumulator::boxed(|total: Total| (total.count > 0).then(|| total.sum / total.count as f64))
}

/// A summary of floats.
trait FloatSummary: FrameSummary {
    /// Summarizes one row by its first and its last argument.
    fn of(first: f64, last: f64) -> Self;

    #[inline]
    fn add_row(&mut self, first: f64, last: f64) {
        *self = self.merge(Self::of(first, last));
    }
}

#[derive(Debug, Clone, Copy, Default)]
struct Total {
    sum: f64,
    count: u64,
}

impl FloatSummary for Total {
    fn of(value: f64, _: f64) -> Self {
        Self { sum: value, count: 1 }
    }
}

impl FrameSummary for Total {
    #[inline]
    fn merge(self, later: Self) -> Self {
        Self { sum: self.sum + later.sum, count: self.count + later.count }
    }
}

#[derive(Debug)]
struct SlidingAccumulator<S> {
    queue: SummaryQueue<S>,
    finish: fn(S) -> Option<f64>,
}

impl<S: FloatSummary> SlidingAccumulator<S> {
    fn boxed(finish: fn(S) -> Option<f64>) -> Box<dyn Accumulator> {
        Box::new(Self { queue: SummaryQueue::default(), finish })
    }
}

impl<S: FloatSummary> Accumulator for SlidingAccumulator<S> {
    fn update_batch(&mut self, values: &[ArrayRef]) -> DfResult<()> {
        let [first, last] = [values.first(), values.last()].map(|values| values?.as_primitive_opt::<Float64Type>());
        let (Some(first), Some(last)) = (first, last) else { return internal_err!("a sliding frame takes floats") };
        for (first, last) in first.iter().zip(last) {
            let row = first.zip(last).map_or_else(S::default, |(first, last)| S::of(first, last));
            self.queue.push(row);
        }
        Ok(())
    }

    fn retract_batch(&mut self, values: &[ArrayRef]) -> DfResult<()> {
        (0..values[0].len()).for_each(|_| self.queue.pop());
        Ok(())
    }

    fn supports_retract_batch(&self) -> bool {
        true
    }

    fn evaluate(&mut self) -> DfResult<ScalarValue> {
        Ok(ScalarValue::Float64((self.finish)(self.queue.summary())))
    }

    fn state(&mut self) -> DfResult<Vec<ScalarValue>> {
        internal_err!("a sliding frame has no partial state")
    }

    fn merge_batch(&mut self, _: &[ArrayRef]) -> DfResult<()> {
        internal_err!("a sliding frame has no partial state")
    }

    fn size(&self) -> usize {
        size_of_val(self) + self.queue.heap_bytes()
    }
}
