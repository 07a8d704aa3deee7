//! The version that peers must share to decode a fragment and compute the same bits.
//!
//! Peers that hashed a key differently would split its group, and miss its matches in a join. DataFusion does not
//! promise equal hashes across builds or processors, so the version includes the hashes of sample keys.

use std::sync::{Arc, LazyLock};

use arrow::array::{ArrayRef, Int64Array, StringArray, StructArray};
use arrow::compute::cast;
use arrow::datatypes::DataType;
use datafusion::DATAFUSION_VERSION;
use datafusion::common::Result as DfResult;
use datafusion::common::hash_utils::{RandomState, create_hashes};
use datafusion::physical_plan::repartition::REPARTITION_RANDOM_STATE;
use shoal_arrow::bloom::key_hashes;

use super::PLANS;

#[cfg(not(all(target_pointer_width = "64", target_endian = "little")))]
compile_error!(
    "the query engine needs a 64-bit little-endian target, such as x86-64 or ARM64: others hash keys differently"
);

/// The hasher, and Arrow's views, have separate code for several ranges of lengths.
const STRING_LENGTHS: [usize; 10] = [0, 1, 3, 4, 8, 12, 16, 17, 129, 300];

pub(super) fn version() -> String {
    static VERSION: LazyLock<String> = LazyLock::new(|| version_with_hasher(REPARTITION_RANDOM_STATE.random_state()));
    VERSION.clone()
}

/// Returns the version of an engine whose shuffles use this hasher.
pub fn version_with_hasher(hasher: &RandomState) -> String {
    let hashes = hash_samples(hasher).expect("the sample keys are constants of hashable types");
    format!("shoal {} plans {PLANS} datafusion {DATAFUSION_VERSION} hashes {hashes}", env!("CARGO_PKG_VERSION"))
}

/// Hashes each sample column, and all of them as one key, in the way of shuffles and of Bloom filters.
fn hash_samples(hasher: &RandomState) -> DfResult<String> {
    let columns = sample_columns()?;
    let mut digest = blake3::Hasher::new();
    for key in columns.chunks(1).chain([&columns[..]]) {
        let mut hashes = vec![0; STRING_LENGTHS.len()];
        create_hashes(key, hasher, &mut hashes)?;
        for hash in hashes.into_iter().chain(key_hashes(key)?.into_iter().map(u64::from)) {
            digest.update(&hash.to_le_bytes());
        }
    }
    Ok(digest.finalize().to_hex()[..12].to_owned())
}

fn sample_columns() -> DfResult<Vec<ArrayRef>> {
    use DataType::{
        Binary, Boolean, Decimal128, Decimal256, Float32, Float64, Int8, Int16, Int32, Int64, Utf8, Utf8View,
    };
    let numbers: Int64Array = (0..STRING_LENGTHS.len() as u32).map(|power| (-41_i64).pow(power) - 1).collect();
    let string = |length| ('a'..='z').cycle().take(length).collect::<String>();
    let strings = StringArray::from_iter_values(STRING_LENGTHS.map(string));
    let list = DataType::new_list(Int64, true);
    let mut columns = Vec::new();
    // A number that does not fit its type becomes NULL.
    for of in [Boolean, Int8, Int16, Int32, Int64, Float32, Float64, Decimal128(38, 9), Decimal256(76, 40), list] {
        columns.push(cast(&numbers, &of)?);
    }
    for of in [Utf8, Utf8View, Binary] {
        columns.push(cast(&strings, &of)?);
    }
    let fields: Vec<(&str, ArrayRef)> = vec![("number", Arc::new(numbers)), ("string", Arc::new(strings))];
    columns.push(Arc::new(StructArray::try_from(fields)?));
    Ok(columns)
}
