//! Divides keys into ranges by their order, so that equal keys meet even if their bytes differ.

use std::collections::BTreeMap;

use shoal_types::Result;
use xxhash_rust::xxh3::xxh3_64;

use crate::Value;
use crate::cancellation::check_cancelled;
use crate::encoding::{decode, encode};
use crate::output::Output;
use crate::run::{Run, RunReader};

/// The keys that are sampled for each range.
const SAMPLES_PER_RANGE: usize = 64;

/// Writes the keys at which the second and later ranges begin. The sample is the keys with the least hashes.
pub(crate) fn write_bounds<K: Value + Ord, V: Value>(runs: Vec<Run>, ranges: usize, output: &mut Output) -> Result<()> {
    let mut sample = BTreeMap::new();
    let mut bytes = Vec::new();
    for mut reader in runs.into_iter().map(RunReader::new) {
        check_cancelled()?;
        while let Some((key, _)) = reader.next(decode::<(K, V)>)? {
            bytes.clear();
            encode(&key, &mut bytes)?;
            sample.insert(xxh3_64(&bytes), key);
            if sample.len() > ranges * SAMPLES_PER_RANGE {
                sample.pop_last();
            }
        }
    }
    let mut keys: Vec<K> = sample.into_values().collect();
    keys.sort();
    // The first range has a key, so that the first file is not empty.
    keys.dedup();
    let step = keys.len().div_ceil(ranges).max(1);
    keys.iter().step_by(step).skip(1).try_for_each(|key| output.push(key))
}

pub(crate) fn read_bounds<K: Value>(runs: Vec<Run>) -> Result<Vec<K>> {
    let mut bounds = Vec::new();
    for mut reader in runs.into_iter().map(RunReader::new) {
        while let Some(key) = reader.next(decode)? {
            bounds.push(key);
        }
    }
    Ok(bounds)
}
