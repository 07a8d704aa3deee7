//! Hashes keys the same way in every process.

use std::hash::{Hash, Hasher};

use xxhash_rust::xxh3::xxh3_64_with_seed;

use crate::Value;

/// 2⁶⁴ divided by the golden ratio.
const MULTIPLIER: u64 = 0x9e37_79b9_7f4a_7c15;

/// A type by which rows can be grouped or joined: any serializable type that can be the key of a `HashMap`.
///
/// Keys are compared by `Eq`, even if they serialize differently. Their `Hash` must depend on their content alone,
/// and not on an address, as is the case when it is derived.
pub trait Key: Value + Hash + Eq {}

impl<K: Value + Hash + Eq> Key for K {}

/// A hasher without random state. It widens integers, so the size of `usize` does not matter.
#[derive(Default)]
pub(crate) struct KeyHasher(u64);

/// Assigns a key to one of `count` buckets. Assignments at different levels are independent.
#[inline]
pub(super) fn bucket_of<K: Hash>(key: &K, level: u64, count: usize) -> usize {
    let mut hasher = KeyHasher(mix(level + 1));
    key.hash(&mut hasher);
    ((u128::from(hasher.finish()) * count as u128) >> 64) as usize
}

/// Hashes a sample value. It reveals a build whose standard library feeds common types to a hasher differently.
pub(crate) fn hash_probe() -> u64 {
    let mut hasher = KeyHasher::default();
    ("text", [1_usize, 2], Some(-3_i32), 'c', true, 4_u128).hash(&mut hasher);
    hasher.finish()
}

#[inline]
fn mix(value: u64) -> u64 {
    let product = u128::from(value ^ MULTIPLIER.rotate_left(32)) * u128::from(MULTIPLIER);
    product as u64 ^ (product >> 64) as u64
}

macro_rules! write_integers {
    ($($method:ident($type:ty)),+) => {$(
        #[inline]
        fn $method(&mut self, value: $type) {
            self.0 = mix(self.0 ^ value as u64);
        }
    )+};
}

impl Hasher for KeyHasher {
    write_integers!(write_u8(u8), write_u16(u16), write_u32(u32), write_u64(u64), write_usize(usize));

    #[inline]
    fn write(&mut self, bytes: &[u8]) {
        self.0 = xxh3_64_with_seed(bytes, self.0);
    }

    #[inline]
    fn finish(&self) -> u64 {
        mix(self.0)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_keys_of_one_bucket_spread_evenly_at_the_next_level() {
        for stride in [1_u64, 1_000, 1 << 32] {
            let mut counts = [[0; 8]; 8];
            for key in (0..64_000).map(|number| number * stride) {
                counts[bucket_of(&key, 0, 8)][bucket_of(&key, 1, 8)] += 1;
            }
            assert!(counts.as_flattened().iter().all(|count| (850..1_150).contains(count)), "{counts:?}");
        }
    }
}
