//! Computes a percentile over a sliding frame in logarithmic time for each row.
//!
//! The values of the frame are kept in two sorted sets, which meet at the percentile.

use std::collections::{BTreeSet, VecDeque};

use arrow::array::{Array, ArrayRef, AsArray};
use arrow::datatypes::{DataType, Float64Type};
use datafusion::common::{Result as DfResult, ScalarValue, internal_err};
use datafusion::logical_expr::Accumulator;
use datafusion::logical_expr::function::AccumulatorArgs;

use super::fold::FrameState;
use crate::min_max::flip_negative64;
use crate::percentile::interpolate;

/// Returns the accumulator for the value with `share` of the others below it, if the values are floats.
pub(crate) fn sliding_percentile(args: &AccumulatorArgs, share: f64) -> Option<Box<dyn Accumulator>> {
    let takes_floats = args.expr_fields.first()?.data_type() == &DataType::Float64;
    (takes_floats && !args.is_distinct)
        .then(|| Box::new(PercentileAccumulator { share, values: Default::default() }) as _)
}

/// A float as an integer of the same order, and the number of its row, which tells equal ones apart.
type Entry = (i64, u64);

#[derive(Debug, Clone, Default)]
pub(super) struct SlidingPercentile {
    /// The rows that may leave, in their order.
    frame: VecDeque<Option<Entry>>,
    /// Every value here is less than those of `high`.
    low: BTreeSet<Entry>,
    high: BTreeSet<Entry>,
    rows: u64,
}

#[derive(Debug)]
struct PercentileAccumulator {
    share: f64,
    values: SlidingPercentile,
}

impl SlidingPercentile {
    pub(super) fn percentile(&mut self, share: f64) -> Option<f64> {
        let place = share * (self.low.len() + self.high.len()).checked_sub(1)? as f64;
        while self.low.len() > place as usize + 1 {
            self.high.insert(self.low.pop_last()?);
        }
        while self.low.len() <= place as usize {
            self.low.insert(self.high.pop_first()?);
        }
        let value = |(key, _): &Entry| f64::from_bits(flip_negative64(*key) as u64);
        let low = value(self.low.last()?);
        Some(interpolate(low, self.high.first().map_or(low, value), place.fract()))
    }
}

impl FrameState for SlidingPercentile {
    type Row = Option<f64>;

    fn push(&mut self, value: Option<f64>, may_leave: bool) {
        let entry = value.map(|value| (flip_negative64(value.to_bits() as i64), self.rows));
        if let Some(entry) = entry {
            let is_low = self.low.last().is_some_and(|last| entry < *last);
            let half = if is_low { &mut self.low } else { &mut self.high };
            half.insert(entry);
        }
        self.frame.extend(may_leave.then_some(entry));
        self.rows += 1;
    }

    fn pop(&mut self) {
        if let Some(Some(entry)) = self.frame.pop_front()
            && !self.low.remove(&entry)
        {
            self.high.remove(&entry);
        }
    }

    fn clear(&mut self) {
        self.frame.clear();
        self.low.clear();
        self.high.clear();
    }
}

impl Accumulator for PercentileAccumulator {
    fn update_batch(&mut self, values: &[ArrayRef]) -> DfResult<()> {
        values[0].as_primitive::<Float64Type>().iter().for_each(|value| self.values.push(value, true));
        Ok(())
    }

    fn retract_batch(&mut self, values: &[ArrayRef]) -> DfResult<()> {
        (0..values[0].len()).for_each(|_| self.values.pop());
        Ok(())
    }

    fn supports_retract_batch(&self) -> bool {
        true
    }

    fn evaluate(&mut self) -> DfResult<ScalarValue> {
        Ok(ScalarValue::Float64(self.values.percentile(self.share)))
    }

    fn state(&mut self) -> DfResult<Vec<ScalarValue>> {
        internal_err!("a sliding frame has no partial state")
    }

    fn merge_batch(&mut self, _: &[ArrayRef]) -> DfResult<()> {
        internal_err!("a sliding frame has no partial state")
    }

    fn size(&self) -> usize {
        size_of_val(self) + (self.values.frame.capacity() + self.values.frame.len()) * size_of::<Entry>()
    }
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use arrow::array::Float64Array;
    use proptest::prelude::*;
    use proptest::test_runner::RngSeed;

    use super::*;
    use crate::percentile::percentile_of;

    proptest! {
        #![proptest_config(ProptestConfig { rng_seed: RngSeed::Fixed(1), ..ProptestConfig::default() })]

        #[test]
        fn each_frame_gives_what_its_values_give_alone(
            values in prop::collection::vec(prop::option::of(-9..9_i32), 1..40),
            width in 1..9_usize,
            share in 0.0..=1.0,
        ) {
            let values: Vec<_> = values.into_iter().map(|value| value.map(f64::from)).collect();
            let column: ArrayRef = Arc::new(Float64Array::from(values.clone()));
            let mut sliding = PercentileAccumulator { share, values: Default::default() };
            for row in 0..values.len() {
                sliding.update_batch(&[column.slice(row, 1)]).unwrap();
                if row >= width {
                    sliding.retract_batch(&[column.slice(row - width, 1)]).unwrap();
                }
                let mut frame: Vec<f64> = values[..=row].iter().rev().take(width).flatten().copied().collect();
                prop_assert_eq!(sliding.values.percentile(share), percentile_of(&mut frame, share));
            }
        }
    }
}
