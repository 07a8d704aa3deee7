//! Bloom filters of join keys, which drop rows without a partner early.

use std::sync::Arc;

use arrow::array::{Array, ArrayRef, ArrowPrimitiveType, AsArray, BooleanArray, PrimitiveArray, RecordBatch};
use arrow::buffer::BooleanBuffer;
use arrow::compute::filter_record_batch;
use arrow::datatypes::{DataType, Int32Type, Int64Type};
use datafusion::common::Result as DfResult;
use datafusion::common::hash_utils::{RandomState, create_hashes};
use datafusion::physical_expr::PhysicalExpr;
use datafusion::physical_expr_common::utils::evaluate_expressions_to_arrays;

/// No filter is made of more keys. It has 16 MiB then.
pub const BLOOM_KEYS_MAX: usize = 4 << 20;

/// With one hash function, at most one in so many other keys passes.
const BITS_PER_KEY: usize = 32;

/// A smaller filter would be no faster: this one fits the first cache of a core.
const BITS_MIN: usize = 1 << 18;

/// A filter that dropped too little is tried again after at most so many batches.
const PAUSE_BATCHES_MAX: usize = 64;

/// A set that has all keys that it was made of, and a few others.
#[derive(Debug)]
pub struct BloomFilter {
    /// A power of two of them.
    words: Vec<u64>,
}

impl BloomFilter {
    pub fn of(hashes: &[u32]) -> Self {
        let count = (hashes.len() * BITS_PER_KEY).max(BITS_MIN).next_power_of_two() / 64;
        let mut words = vec![0; count];
        for hash in hashes {
            words[(*hash as usize / 64) & (count - 1)] |= 1 << (hash % 64);
        }
        Self { words }
    }

    fn may_have(&self, hashes: &[u32]) -> BooleanBuffer {
        let (words, mask) = (&self.words[..], self.words.len() - 1);
        let bit = |hash: &u32| (words[(*hash as usize / 64) & mask] >> (hash % 64)) & 1;
        let passed: Vec<u64> =
            hashes.chunks(64).map(|some| some.iter().rfold(0, |bits, hash| bits << 1 | bit(hash))).collect();
        BooleanBuffer::new(passed.into(), 0, hashes.len())
    }
}

/// A hash of each row's key. NULL is a key like any other.
pub fn key_hashes(keys: &[ArrayRef]) -> DfResult<Vec<u32>> {
    match keys {
        [key] if *key.data_type() == DataType::Int64 => Ok(number_hashes(key.as_primitive::<Int64Type>())),
        [key] if *key.data_type() == DataType::Int32 => Ok(number_hashes(key.as_primitive::<Int32Type>())),
        _ => {
            let mut hashes = vec![0; keys.first().map_or(0, |key| key.len())];
            create_hashes(keys, &RandomState::with_seed(0), &mut hashes)?;
            Ok(hashes.into_iter().map(mixed).collect())
        }
    }
}

/// Runs of 512 numbers stay together, so that sorted keys look at memory nearby.
fn number_hashes<T: ArrowPrimitiveType<Native: Into<i64>>>(numbers: &PrimitiveArray<T>) -> Vec<u32> {
    let hash = |number: T::Native| {
        let number = number.into().cast_unsigned();
        (number as u32).wrapping_add(mixed(number >> 9))
    };
    match numbers.null_count() {
        0 => numbers.values().iter().copied().map(hash).collect(),
        _ => numbers.iter().map(|number| number.map_or(0, hash)).collect(),
    }
}

fn mixed(number: u64) -> u32 {
    (number.wrapping_mul(0x9E37_79B9_7F4A_7C15) >> 32) as u32
}

/// Drops the rows of a stream that a filter rules out, as long as that pays.
#[derive(Debug)]
pub struct RuntimeFilter {
    bloom: Arc<BloomFilter>,
    keys: Vec<Arc<dyn PhysicalExpr>>,
    /// Batches of the last pause, and those that are left of it.
    pause: usize,
    paused: usize,
}

impl RuntimeFilter {
    pub fn new(bloom: Arc<BloomFilter>, keys: Vec<Arc<dyn PhysicalExpr>>) -> Self {
        Self { bloom, keys, pause: 0, paused: 0 }
    }

    /// The rows that may have a partner; all, if that is more than half of them.
    pub fn filter(&mut self, batch: RecordBatch) -> DfResult<RecordBatch> {
        if self.paused > 0 {
            self.paused -= 1;
            return Ok(batch);
        }
        let passed = self.bloom.may_have(&key_hashes(&evaluate_expressions_to_arrays(&self.keys, &batch)?)?);
        if passed.count_set_bits() * 2 > batch.num_rows() {
            self.pause = (self.pause * 2 + 1).min(PAUSE_BATCHES_MAX);
            self.paused = self.pause;
            return Ok(batch);
        }
        self.pause = 0;
        Ok(filter_record_batch(&batch, &BooleanArray::new(passed, None))?)
    }
}

#[cfg(test)]
mod tests {
    use arrow::array::Int64Array;
    use arrow::compute::cast;

    use super::*;

    #[test]
    fn all_keys_pass_and_few_others() {
        for data_type in [DataType::Int64, DataType::Int32, DataType::Utf8View, DataType::Float64] {
            for step in [1, 7, 1000, 1024, -4096] {
                let hashes = |every: usize| {
                    let keys = (0..100_001).step_by(every).map(|at| (at > 0).then_some(at * step));
                    key_hashes(&[cast(&keys.collect::<Int64Array>(), &data_type).unwrap()]).unwrap()
                };
                let passed = BloomFilter::of(&hashes(10)).may_have(&hashes(1));
                assert!(passed.iter().step_by(10).all(|passed| passed), "{data_type} {step}");
                assert!(passed.count_set_bits() < 25_000, "{data_type} {step}: {}", passed.count_set_bits());
            }
        }
    }
}
