//! `approx_count_distinct`: HyperLogLog over Spark's `xxhash64`.
//!
//! It gives Spark's estimates, but for those between 2.5 and 5 times the number of registers, which Spark corrects by
//! tables of a bias under 3 %.

use std::sync::Arc;

use arrow::array::{ArrayRef, AsArray, Int64Array};
use arrow::datatypes::{DataType, Int64Type};
use datafusion::common::Result;
use datafusion::logical_expr::{Expr, lit, when};
use shoal_spark_plan::SparkType;

use super::calls::{aggregate, constant, expect_plain};
use super::method::{AggregateDefinition, AggregateMethod, AggregateSetup};
use crate::function::FunctionFamily;
use crate::{FunctionCall, error};

const DEFAULT_DEVIATION: f64 = 0.05;

/// The bits of a hash that choose its register. A group takes a byte for each register.
const INDEX_BITS: std::ops::RangeInclusive<f64> = 4.0..=24.0;

pub(super) const FAMILY: FunctionFamily =
    FunctionFamily { functions: &[aggregate(&["approx_count_distinct"], approx_count_distinct)], kernels: &[] };

pub(super) const DEFINITIONS: &[AggregateDefinition] = &[ESTIMATE];

/// Its arguments are a hash and the number of index bits.
const ESTIMATE: AggregateDefinition =
    AggregateDefinition::new::<HyperLogLog>("spark_approx_count_distinct", |_| DataType::Int64).never_null();

fn approx_count_distinct(call: &mut FunctionCall<'_>) -> Result<Expr> {
    expect_plain(call, 1..=2)?;
    let deviation = match call.arguments.len() {
        1 => DEFAULT_DEVIATION,
        _ => constant(call, 1, &SparkType::Double)?.try_into()?,
    };
    call.arguments.truncate(1);
    let bits = (2.0 * (1.106 / deviation).log2()).ceil();
    if !INDEX_BITS.contains(&bits) {
        let what = "The relative deviation of `approx_count_distinct` must be between 0.0003 and 0.39.";
        return Err(error("FAILED_FUNCTION_CALL", what));
    }
    let value = &call.arguments[0];
    let hash = call.context.call("xxhash64", vec![value.clone()])?.expr;
    Ok(ESTIMATE.call(vec![when(value.expr.clone().is_not_null(), hash).end()?, lit(bits as u32)], call))
}

#[derive(Debug)]
struct HyperLogLog {
    index_bits: u32,
}

/// An entry of a sparse encoding: three bytes of a register's index, and its value.
type Entry = [u8; 4];

impl HyperLogLog {
    fn raise(&self, registers: &mut Vec<u8>, index: usize, rank: u8) {
        registers.resize(1 << self.index_bits, 0);
        registers[index] = registers[index].max(rank);
    }
}

impl AggregateMethod for HyperLogLog {
    /// The registers, or none before the first value.
    type State = Vec<u8>;
    type Batch = Int64Array;

    fn new(setup: &AggregateSetup) -> Result<Self> {
        Ok(Self { index_bits: setup.constant(1)?.clone().try_into()? })
    }

    fn read(&self, columns: &[ArrayRef]) -> Result<Int64Array> {
        Ok(columns[0].as_primitive::<Int64Type>().clone())
    }

    fn add(&self, registers: &mut Vec<u8>, hashes: &Int64Array, row: usize) {
        let (hash, bits) = (hashes.value(row) as u64, self.index_bits);
        let rank = ((hash << bits) | (1 << (bits - 1))).leading_zeros() + 1;
        self.raise(registers, (hash >> (u64::BITS - bits)) as usize, rank as u8);
    }

    fn encode(&self, registers: &mut Vec<u8>, out: &mut Vec<u8>) {
        for (index, rank) in registers.iter().enumerate().filter(|(_, rank)| **rank > 0) {
            let entry: Entry = (((index as u32) << 8) | u32::from(*rank)).to_le_bytes();
            out.extend(entry);
        }
    }

    fn merge(&self, registers: &mut Vec<u8>, encoded: &[u8]) {
        for entry in encoded.as_chunks().0.iter().map(|entry: &Entry| u32::from_le_bytes(*entry)) {
            self.raise(registers, (entry >> 8) as usize, entry as u8);
        }
    }

    fn finish(&self, states: &mut [Vec<u8>]) -> Result<ArrayRef> {
        Ok(Arc::new(Int64Array::from_iter_values(states.iter().map(|registers| estimate(registers).round() as i64))))
    }

    fn heap_bytes(registers: &Vec<u8>) -> usize {
        registers.capacity()
    }
}

/// Follows Flajolet, Fusy, Gandouet and Meunier, "HyperLogLog" (2007), with linear counting for small counts.
fn estimate(registers: &[u8]) -> f64 {
    let count = registers.len() as f64;
    let alpha = match registers.len() {
        0 => return 0.0,
        16 => 0.673,
        32 => 0.697,
        64 => 0.709,
        _ => 0.7213 / (1.0 + 1.079 / count),
    };
    let raw = alpha * count * count / registers.iter().map(|rank| 0.5_f64.powi(i32::from(*rank))).sum::<f64>();
    let zeros = registers.iter().filter(|rank| **rank == 0).count() as f64;
    if zeros > 0.0 && raw <= 2.5 * count { count * (count / zeros).ln() } else { raw }
}
