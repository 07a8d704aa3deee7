//! Bloom filters over join keys, which drop unmatched rows early.

use std::sync::Arc;

use arrow::array::{Array, ArrayRef, ArrowPrimitiveType, AsArray, BooleanArray, PrimitiveArray, RecordBatch};
use arrow::buffer::BooleanBuffer;
use arrow::compute::filter_record_batch;
use arrow::datatypes::{DataType, Int32Type, Int64Type};
use datafusion::common::Result as DfResult;
use datafusion::common::hash_utils::{RandomState, create_hashes};
use datafusion::physical_expr::PhysicalExpr;
use datafusion::physical_expr_common::utils::evaluate_expressions_to_arrays;

use crate::kernels::collect_vectorized;

/// The most keys in a filter that is built at once, which then takes 16 MiB.
pub const BLOOM_KEYS_MAX: usize = 4 << 20;

/// The most keys that a [`BloomBuilder`] takes. Its filter has up to 64 MiB, so one other key in eight passes then.
pub const BUILT_KEYS_MAX: usize = 64 << 20;
const BUILT_BITS_MAX: usize = 1 << 29;

/// With one hash function, the false-positive rate is at most one in this many.
const BITS_PER_KEY: usize = 32;

/// The smallest filter. It fits a core's L1 cache, so a smaller one would be no faster.
const BITS_MIN: usize = 1 << 18;

/// The most batches that an unselective filter skips before it is tried again.
const PAUSE_BATCHES_MAX: usize = 64;

/// A set of key hashes with false positives but no false negatives.
#[derive(Debug)]
pub struct BloomFilter {
    /// The bits. The number of words is a power of two.
    words: Vec<u64>,
}

impl BloomFilter {
    pub fn of(hashes: &[u32]) -> Self {
        let mut filter = Self { words: vec![0; (hashes.len() * BITS_PER_KEY).max(BITS_MIN).next_power_of_two() / 64] };
        filter.insert(hashes);
        filter
    }

    fn insert(&mut self, hashes: &[u32]) {
        let mask = self.words.len() - 1;
        for hash in hashes {
            self.words[(*hash as usize / 64) & mask] |= 1 << (hash % 64);
        }
    }

    fn may_have(&self, hashes: &[u32]) -> BooleanBuffer {
        let mask = self.words.len() - 1;
        let words = &self.words[..=mask];
        let bit = move |hash: &u32| (words[(*hash as usize / 64) & mask] >> (hash % 64)) & 1;
        let (whole, rest) = hashes.as_chunks::<8>();
        let mut passed = collect_vectorized(whole.iter().map(
            #[inline(always)]
            |[a, b, c, d, e, f, g, h]| {
                (bit(a)
                    | bit(b) << 1
                    | bit(c) << 2
                    | bit(d) << 3
                    | bit(e) << 4
                    | bit(f) << 5
                    | bit(g) << 6
                    | bit(h) << 7) as u8
            },
        ));
        passed.push(rest.iter().rfold(0, |bits, hash| bits << 1 | bit(hash) as u8));
        BooleanBuffer::new(passed.into(), 0, hashes.len())
    }
}

/// Builds a filter of an unknown number of keys. It keeps them only while they are few.
#[derive(Debug, Default)]
pub struct BloomBuilder {
    keys: usize,
    few: Vec<u32>,
    large: Option<BloomFilter>,
}

impl BloomBuilder {
    /// Returns `false` once there are too many keys.
    pub fn push(&mut self, hashes: &[u32]) -> bool {
        self.keys += hashes.len();
        if self.keys <= BLOOM_KEYS_MAX {
            self.few.extend_from_slice(hashes);
        } else {
            let large = self.large.get_or_insert_with(|| BloomFilter { words: vec![0; BUILT_BITS_MAX / 64] });
            large.insert(&std::mem::take(&mut self.few));
            large.insert(hashes);
        }
        self.keys <= BUILT_KEYS_MAX
    }

    pub fn finish(self) -> BloomFilter {
        self.large.unwrap_or_else(|| BloomFilter::of(&self.few))
    }
}

/// Hashes each row's key. NULL hashes like any other value.
pub fn key_hashes(keys: &[ArrayRef]) -> DfResult<Vec<u32>> {
    match keys {
        [key] if *key.data_type() == DataType::Int64 => Ok(number_hashes(key.as_primitive::<Int64Type>())),
        [key] if *key.data_type() == DataType::Int32 => Ok(number_hashes(key.as_primitive::<Int32Type>())),
        _ => {
            let mut hashes = vec![0; keys.first().map_or(0, |key| key.len())];
            create_hashes(keys, &RandomState::with_seed(0), &mut hashes)?;
            Ok(hashes.into_iter().map(mix_bits).collect())
        }
    }
}

/// Hashes integers, whatever their width. Runs of 512 stay adjacent, so sorted keys touch nearby memory.
fn number_hashes<T: ArrowPrimitiveType<Native: Into<i64>>>(numbers: &PrimitiveArray<T>) -> Vec<u32> {
    let hash = |number: T::Native| {
        let number = number.into().cast_unsigned();
        (number as u32).wrapping_add(mix_bits(number >> 9))
    };
    match numbers.null_count() {
        0 => collect_vectorized(numbers.values().iter().map(|number| hash(*number))),
        _ => numbers.iter().map(|number| number.map_or(0, hash)).collect(),
    }
}

#[inline]
fn mix_bits(number: u64) -> u32 {
    (number.wrapping_mul(0x9E37_79B9_7F4A_7C15) >> 32) as u32
}

/// Applies a Bloom filter to the batches of a stream.
#[derive(Debug)]
pub struct RuntimeFilter {
    probe: BloomProbe,
    keys: Vec<Arc<dyn PhysicalExpr>>,
}

impl RuntimeFilter {
    pub fn new(bloom: Arc<BloomFilter>, keys: Vec<Arc<dyn PhysicalExpr>>) -> Self {
        Self { probe: BloomProbe::new(bloom), keys }
    }

    /// Returns the rows that may match, or the whole batch if more than half may.
    pub fn filter(&mut self, batch: RecordBatch) -> DfResult<RecordBatch> {
        Ok(match self.probe.test(|| evaluate_expressions_to_arrays(&self.keys, &batch))? {
            Some(passed) => filter_record_batch(&batch, &BooleanArray::new(passed, None))?,
            None => batch,
        })
    }
}

/// Tests batches of keys against a Bloom filter, and backs off while it drops too few.
#[derive(Debug)]
pub struct BloomProbe {
    bloom: Arc<BloomFilter>,
    /// The length of the last pause in batches; `paused` counts those that remain.
    pause: usize,
    paused: usize,
}

impl BloomProbe {
    pub fn new(bloom: Arc<BloomFilter>) -> Self {
        Self { bloom, pause: 0, paused: 0 }
    }

    /// Returns the rows that may match, or `None` if more than half may. It asks for no `keys` during a pause.
    pub fn test(&mut self, keys: impl FnOnce() -> DfResult<Vec<ArrayRef>>) -> DfResult<Option<BooleanBuffer>> {
        if self.paused > 0 {
            self.paused -= 1;
            return Ok(None);
        }
        let passed = self.bloom.may_have(&key_hashes(&keys()?)?);
        if passed.count_set_bits() * 2 > passed.len() {
            self.pause = (self.pause * 2 + 1).min(PAUSE_BATCHES_MAX);
            self.paused = self.pause;
            return Ok(None);
        }
        self.pause = 0;
        Ok(Some(passed))
    }
}

#[cfg(test)]
mod tests {
    use arrow::array::Int64Array;
    use arrow::compute::cast;

    use super::*;

    #[test]
    fn millions_of_keys_still_filter() {
        let hashes = |from: i64, count: i64| number_hashes(&Int64Array::from_iter_values(from..from + count));
        let (keys, mut builder) = (BLOOM_KEYS_MAX as i64 + 100_000, BloomBuilder::default());
        assert!(hashes(0, keys).chunks(8192).all(|batch| builder.push(batch)));
        let filter = builder.finish();
        let passed = [0, keys - 100_000, keys].map(|from| filter.may_have(&hashes(from, 100_000)).count_set_bits());
        assert!(matches!(passed, [100_000, 100_000, ..5_000]), "{passed:?}");
    }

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
