//! The hash table of aggregations, groups and joins.
//!
//! Lookups in a large table mostly wait for memory. Unlike `IndexMap`, this table takes four bytes for a slot, and can
//! load the memory for a batch of keys ahead, so that their cache misses overlap.

use std::hash::{Hash, Hasher};
use std::hint::black_box;
use std::ops::{Index, IndexMut};

use super::key::KeyHasher;
use crate::{Rows, Value};

/// The most keys that are prefetched together.
pub(crate) const BATCH_KEYS: usize = 64;

/// A batch has so many values that own memory, if the first has at most this serialized size.
const OWNING_VALUES_MAX: usize = 16;
const SMALL_VALUE_BYTES: usize = 256;

/// A table with fewer keys stays in the processor's caches.
const PREFETCH_KEYS_MIN: usize = 2_048;

/// A hash table with linear probing. It iterates in insertion order, and is indexed by a key's position in that order.
///
/// Operators bound the size of their tables far below the 2³¹ keys that the slots can address.
pub(crate) struct KeyTable<K, V> {
    /// Their number is a power of two, and at least half are zero, which means free. The others have an entry's
    /// position plus one in the bits of the mask, and the rest of its hash above them.
    slots: Vec<u32>,
    entries: Vec<(K, V)>,
    /// The hash of each entry. Only growing reads them.
    hashes: Vec<u32>,
}

/// Where a missing key belongs. It is valid until the next insertion.
pub(crate) struct Vacancy {
    slot: usize,
    hash: u32,
}

/// Reads the next pairs into an empty batch, at most `limit` of them. Returns whether more may follow.
///
/// A value that owns memory may be of any size, so only a small one is followed by others.
#[inline]
pub(crate) fn read_ahead<K: 'static, V: Value>(
    pairs: &mut Rows<(K, V)>,
    batch: &mut Vec<(K, V)>,
    limit: usize,
) -> bool {
    let mut wanted = limit.min(BATCH_KEYS);
    if std::mem::needs_drop::<V>() {
        let Some(first) = pairs.next() else { return false };
        let is_small = postcard::to_slice(&first.1, &mut [0; SMALL_VALUE_BYTES]).is_ok();
        wanted = if is_small { wanted.min(OWNING_VALUES_MAX) } else { 1 };
        batch.push(first);
    }
    pairs.read_batch(batch, wanted - batch.len());
    batch.len() == wanted
}

#[inline]
pub(crate) fn table_hash(key: &impl Hash) -> u32 {
    let mut hasher = KeyHasher::default();
    key.hash(&mut hasher);
    hasher.finish() as u32
}

impl<K: Hash + Eq, V> KeyTable<K, V> {
    pub(crate) fn entries(&self) -> &[(K, V)] {
        &self.entries
    }

    pub(crate) fn into_entries(self) -> std::vec::IntoIter<(K, V)> {
        self.entries.into_iter()
    }

    /// Hashes the keys of a batch, and loads their likely entries into the cache. `touch` reads any part of a value.
    #[inline]
    pub(crate) fn prefetch<P>(&self, batch: &[(K, P)], hashes: &mut [u32; BATCH_KEYS], touch: impl Fn(&V) -> bool) {
        let hashes = &mut hashes[..batch.len()];
        for (hash, (key, _)) in hashes.iter_mut().zip(batch) {
            *hash = table_hash(key);
        }
        if self.entries.len() < PREFETCH_KEYS_MIN || batch.len() == 1 {
            return;
        }
        // No branch of these loops depends on what they load, so the processor runs many loads at once.
        let mask = self.mask();
        let slot_of = |hash: &u32| self.slots[(hash & mask) as usize];
        black_box(hashes.iter().map(slot_of).fold(0, u32::wrapping_add));
        let positions = hashes.iter().map(|hash| (slot_of(hash) & mask).saturating_sub(1) as usize);
        black_box(positions.filter(|position| touch(&self[*position])).count());
    }

    /// Returns the position of a key, whose [`table_hash`] is `hash`.
    #[inline]
    pub(crate) fn find(&self, hash: u32, key: &K) -> Result<usize, Vacancy> {
        let mask = self.mask();
        let mut slot = (hash & mask) as usize;
        loop {
            let content = self.slots[slot];
            if content == 0 {
                return Err(Vacancy { slot, hash });
            }
            let position = (content & mask) as usize - 1;
            if content ^ hash <= mask && self.entries[position].0 == *key {
                return Ok(position);
            }
            slot = (slot + 1) & mask as usize;
        }
    }

    #[inline]
    pub(crate) fn insert(&mut self, Vacancy { slot, hash }: Vacancy, key: K, value: V) {
        self.entries.push((key, value));
        self.hashes.push(hash);
        self.slots[slot] = (hash & !self.mask()) | self.entries.len() as u32;
        if 2 * self.entries.len() == self.slots.len() {
            self.grow();
        }
    }

    /// Large steps copy fewer entries, and the room that they reserve takes no memory until it is used.
    #[cold]
    fn grow(&mut self) {
        self.slots = build_slots(&self.hashes, 4 * self.slots.len());
        let room = self.slots.len() / 2 - self.entries.len();
        self.entries.reserve_exact(room);
        self.hashes.reserve_exact(room);
    }

    fn mask(&self) -> u32 {
        (self.slots.len() - 1) as u32
    }
}

fn build_slots(hashes: &[u32], count: usize) -> Vec<u32> {
    let mask = count - 1;
    let mut slots = vec![0; count];
    for (number, hash) in (1..).zip(hashes) {
        let mut slot = *hash as usize & mask;
        while slots[slot] != 0 {
            slot = (slot + 1) & mask;
        }
        slots[slot] = (hash & !(mask as u32)) | number;
    }
    slots
}

impl<K, V> Default for KeyTable<K, V> {
    fn default() -> Self {
        Self { slots: vec![0; 32], entries: Vec::new(), hashes: Vec::new() }
    }
}

impl<K, V> Index<usize> for KeyTable<K, V> {
    type Output = V;

    fn index(&self, position: usize) -> &V {
        &self.entries[position].1
    }
}

impl<K, V> IndexMut<usize> for KeyTable<K, V> {
    fn index_mut(&mut self, position: usize) -> &mut V {
        &mut self.entries[position].1
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeMap;

    use super::*;

    fn check(keys: u64, spoil: fn(u32) -> u32) {
        let pairs: Vec<_> = (0..3 * keys).map(|number| (number * number % keys, number)).collect();
        let mut table = KeyTable::<u64, u64>::default();
        let mut expected = BTreeMap::<u64, u64>::new();
        let mut hashes = [0; BATCH_KEYS];
        for batch in pairs.chunks(BATCH_KEYS) {
            table.prefetch(batch, &mut hashes, |sum| *sum > 0);
            for (&(key, value), hash) in batch.iter().zip(hashes) {
                match table.find(spoil(hash), &key) {
                    Ok(position) => table[position] += value,
                    Err(vacancy) => table.insert(vacancy, key, value),
                }
                *expected.entry(key).or_default() += value;
            }
        }
        assert!(table.into_entries().eq(pairs.iter().filter_map(|(key, _)| expected.remove_entry(key))));
    }

    #[test]
    fn small_values_are_read_ahead_and_large_ones_are_not() {
        let lengths = [1_000, 1_000].into_iter().chain([1; 20]);
        let mut pairs = Rows::new(lengths.map(|length| ((), "x".repeat(length))));
        for (limit, length, has_more) in [(99, 1, true), (99, 1, true), (3, 3, true), (99, 16, true), (99, 1, false)] {
            let mut batch = Vec::new();
            assert_eq!(read_ahead(&mut pairs, &mut batch, limit), has_more);
            assert_eq!(batch.len(), length);
        }
    }

    #[test]
    fn keys_keep_their_values_and_their_order_through_growth_and_collisions() {
        check(20_011, |hash| hash);
        check(307, |_| 0);
        check(307, |_| u32::MAX);
        check(307, |hash| hash << 28);
    }
}
