//! [`ByteLru`], a cache that is bounded in bytes.
//!
//! This crate is internal to Shoal and may change in any release.

use std::hash::Hash;

use lru::LruCache;

/// A map that evicts its least recently used entries to stay within a number of bytes.
///
/// The order of eviction does not depend on hashes, so simulations stay deterministic.
pub struct ByteLru<K, V> {
    /// Each value with its size.
    entries: LruCache<K, (V, u64)>,
    bytes: u64,
    bytes_max: u64,
}

impl<K: Hash + Eq, V> ByteLru<K, V> {
    pub fn new(bytes_max: u64) -> Self {
        Self { entries: LruCache::unbounded(), bytes: 0, bytes_max }
    }

    pub fn bytes(&self) -> u64 {
        self.bytes
    }

    pub fn bytes_max(&self) -> u64 {
        self.bytes_max
    }

    /// Returns a value, which becomes the most recently used.
    pub fn get(&mut self, key: &K) -> Option<&V> {
        self.entries.get(key).map(|(value, _)| value)
    }

    /// Replaces the value of a key. A value that is larger than the whole cache is not kept.
    pub fn insert(&mut self, key: K, value: V, bytes: u64) {
        self.remove(&key);
        if bytes > self.bytes_max {
            return;
        }
        self.bytes += bytes;
        while self.bytes > self.bytes_max
            && let Some((_, (_, evicted_bytes))) = self.entries.pop_lru()
        {
            self.bytes -= evicted_bytes;
        }
        self.entries.put(key, (value, bytes));
    }

    pub fn remove(&mut self, key: &K) -> Option<V> {
        let (value, bytes) = self.entries.pop(key)?;
        self.bytes -= bytes;
        Some(value)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_least_recently_used_entries_make_room() {
        let mut cache = ByteLru::new(30);
        (0..3).for_each(|key| cache.insert(key, (), 10));
        assert!(cache.get(&0).is_some());
        cache.insert(3, (), 15);
        assert_eq!([0, 1, 2, 3].map(|key| cache.get(&key).is_some()), [true, false, false, true]);
        assert_eq!(cache.bytes(), 25);
    }

    #[test]
    fn a_value_larger_than_the_cache_evicts_only_the_one_that_it_replaces() {
        let mut cache = ByteLru::new(30);
        (0..2).for_each(|key| cache.insert(key, (), 10));
        cache.insert(1, (), 31);
        assert_eq!([0, 1].map(|key| cache.get(&key).is_some()), [true, false]);
        assert_eq!(cache.bytes(), 10);
    }
}
