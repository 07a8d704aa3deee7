//! The running values of the pandas API: `ewm`, and `null_index` for `interpolate`. Both are used over windows.

use std::sync::Arc;

use arrow::array::{Array, ArrayRef, AsArray, BooleanArray, Float64Array, Int32Array};
use arrow::buffer::NullBuffer;
use arrow::compute::is_null;
use arrow::datatypes::{DataType, Float64Type};
use datafusion::common::Result;
use datafusion::logical_expr::lit;
use shoal_functions::moment_ratio;
use shoal_spark_plan::SparkType;

use super::calls::{aggregate, constant, expect_plain, take_flag};
use super::method::{AggregateDefinition, AggregateMethod, AggregateSetup, float_word, put_words};
use super::moments::decode;
use crate::function::FunctionFamily;

pub(super) const FAMILY: FunctionFamily = FunctionFamily {
    functions: &[
        aggregate(&["ewm"], |call| {
            expect_plain(call, 3..=3)?;
            let (skips_nulls, alpha) = (take_flag(call, 2)?, constant(call, 1, &SparkType::Double)?);
            Ok(WEIGHTED.call(vec![call.argument(0, &SparkType::Double)?, lit(alpha), lit(skips_nulls)], call))
        }),
        aggregate(&["null_index"], |call| {
            expect_plain(call, 1..=1)?;
            Ok(NULL_INDEX.call(vec![call.arguments[0].expr.clone()], call))
        }),
    ],
    kernels: &[],
};

pub(super) const DEFINITIONS: &[AggregateDefinition] = &[WEIGHTED, NULL_INDEX];

const WEIGHTED: AggregateDefinition = AggregateDefinition::new::<WeightedMean>("spark_ewm", |_| DataType::Float64);
const NULL_INDEX: AggregateDefinition = AggregateDefinition::new::<LastNulls>("spark_null_index", |_| DataType::Int32);

/// An exponentially weighted mean. Its state is the weighted sum, the sum of the weights, and the number of rows.
#[derive(Debug)]
struct WeightedMean {
    decay: f64,
    skips_nulls: bool,
}

impl WeightedMean {
    fn append(&self, state: &mut [f64; 3], [sum, weight, rows]: [f64; 3]) {
        let decay = self.decay.powi(rows as i32);
        *state = [state[0] * decay + sum, state[1] * decay + weight, state[2] + rows];
    }
}

impl AggregateMethod for WeightedMean {
    type State = [f64; 3];
    type Batch = Float64Array;

    fn new(setup: &AggregateSetup) -> Result<Self> {
        Ok(Self { decay: 1.0 - f64::try_from(setup.constant(1)?.clone())?, skips_nulls: setup.flag(2)? })
    }

    fn counted(&self, columns: &[ArrayRef]) -> Option<NullBuffer> {
        columns[0].logical_nulls().filter(|_| self.skips_nulls)
    }

    fn read(&self, columns: &[ArrayRef]) -> Result<Float64Array> {
        Ok(columns[0].as_primitive::<Float64Type>().clone())
    }

    fn add(&self, state: &mut [f64; 3], batch: &Float64Array, row: usize) {
        self.append(state, if batch.is_valid(row) { [batch.value(row), 1.0, 1.0] } else { [0.0, 0.0, 1.0] });
    }

    fn encode(&self, state: &mut [f64; 3], out: &mut Vec<u8>) {
        put_words(out, state.map(float_word));
    }

    fn merge(&self, state: &mut [f64; 3], encoded: &[u8]) {
        self.append(state, decode(encoded));
    }

    fn finish(&self, states: &mut [[f64; 3]]) -> Result<ArrayRef> {
        Ok(Arc::new(states.iter().map(|[sum, weight, _]| moment_ratio(*sum, *weight)).collect::<Float64Array>()))
    }
}

/// Counts the NULLs since the last value. Its state is that count, and the number of values.
#[derive(Debug)]
struct LastNulls;

impl LastNulls {
    fn append(state: &mut [f64; 2], [nulls, values]: [f64; 2]) {
        *state = [if values > 0.0 { nulls } else { state[0] + nulls }, state[1] + values];
    }
}

impl AggregateMethod for LastNulls {
    type State = [f64; 2];
    type Batch = BooleanArray;

    fn new(_: &AggregateSetup) -> Result<Self> {
        Ok(Self)
    }

    fn counted(&self, _: &[ArrayRef]) -> Option<NullBuffer> {
        None
    }

    fn read(&self, columns: &[ArrayRef]) -> Result<BooleanArray> {
        Ok(is_null(&columns[0])?)
    }

    fn add(&self, state: &mut [f64; 2], is_null: &BooleanArray, row: usize) {
        Self::append(state, if is_null.value(row) { [1.0, 0.0] } else { [0.0, 1.0] });
    }

    fn encode(&self, state: &mut [f64; 2], out: &mut Vec<u8>) {
        put_words(out, state.map(float_word));
    }

    fn merge(&self, state: &mut [f64; 2], encoded: &[u8]) {
        Self::append(state, decode(encoded));
    }

    fn finish(&self, states: &mut [[f64; 2]]) -> Result<ArrayRef> {
        Ok(Arc::new(Int32Array::from_iter_values(states.iter().map(|[nulls, _]| *nulls as i32))))
    }
}
