//! Computes a percentile over a sliding frame in logarithmic time for each row.
//!
//! The values of the frame are kept in two sorted sets, which meet at the percentile.

use std::collections::{BTreeSet, VecDeque};

use arrow::array::{Array, ArrayRef, AsArray};
use arrow::datatypes::{DataType, Float64Type};
use datafusion::common::{Result as DfResult, ScalarValue, internal_err};
use datafusion::logical_expr::Accumulator;
use datafusion::logical_expr::function::AccumulatorArgs;

use crate::min_max::flip_negative64;
use crate::percentile::interpolate;

/// Returns the accumulator for the value with `share` of the others below it, if the values are floats.
pub(crate) fn sliding_percentile(args: &AccumulatorArgs, share: f64) -> Option<Box<dyn Accumulator>> {
    let takes_floats = args.expr_fields.first()?.data_type() == &DataType::Float64;
    (takes_floats && !args.is_distinct).then(|| Box::new(SlidingPercentile { share, ..Default::default() }) as _)
}

/// A float as an integer of the same order, and the number of its row, which tells equal ones apart.
type Entry = (i64, u64);

#[derive(Debug, Default)]
struct SlidingPercentile {
    share: f64,
    /// The values in the order of their rows.
    frame: VecDeque<Entry>,
    /// Every value here is less than those of `high`.
    low: BTreeSet<Entry>,
    high: BTreeSet<Entry>,
    rows: u64,
}

impl SlidingPercentile {
    fn percentile(&mut self) -> Option<f64> {
        let place = self.share * self.frame.len().checked_sub(1)? as f64;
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

impl Accumulator for SlidingPercentile {
    fn update_batch(&mut self, values: &[ArrayRef]) -> DfResult<()> {
        for value in values[0].as_primitive::<Float64Type>().iter().flatten() {
            let entry = (flip_negative64(value.to_bits() as i64), self.rows);
            let is_low = self.low.last().is_some_and(|last| entry < *last);
            let half = if is_low { &mut self.low } else { &mut self.high };
            half.insert(entry);
            self.frame.push_back(entry);
            self.rows += 1;
        }
        Ok(())
    }

    fn retract_batch(&mut self, values: &[ArrayRef]) -> DfResult<()> {
        let leaving = values[0].len() - values[0].null_count();
        for entry in self.frame.drain(..leaving.min(self.frame.len())) {
            if !self.low.remove(&entry) {
                self.high.remove(&entry);
            }
        }
        Ok(())
    }

    fn supports_retract_batch(&self) -> bool {
        true
    }

    fn evaluate(&mut self) -> DfResult<ScalarValue> {
        Ok(ScalarValue::Float64(self.percentile()))
    }

    fn state(&mut self) -> DfResult<Vec<ScalarValue>> {
        internal_err!("a sliding frame has no partial state")
    }

    fn merge_batch(&mut self, _: &[ArrayRef]) -> DfResult<()> {
        internal_err!("a sliding frame has no partial state")
    }

    fn size(&self) -> usize {
        size_of_val(self) + (self.frame.capacity() + self.frame.len()) * size_of::<Entry>()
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
            let mut sliding = SlidingPercentile { share, ..Default::default() };
            for row in 0..values.len() {
                sliding.update_batch(&[column.slice(row, 1)]).unwrap();
                if row >= width {
                    sliding.retract_batch(&[column.slice(row - width, 1)]).unwrap();
                }
                let mut frame: Vec<f64> = values[..=row].iter().rev().take(width).flatten().copied().collect();
                prop_assert_eq!(sliding.percentile(), percentile_of(&mut frame, share));
            }
        }
    }
}
