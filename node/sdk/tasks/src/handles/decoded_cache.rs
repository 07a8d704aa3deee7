//! Decides which decoded values a peer keeps in memory.

use std::any::{Any, TypeId};
use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use futures::channel::oneshot;
use shoal_types::{ChunkId, Result};

/// The least budget for broadcast values, which cannot be streamed.
const BUDGET_BYTES_MIN: u64 = 128 << 20;

/// A value that was not used for so long makes room for blocks. A value without chunks is then dropped.
const STALE: Duration = Duration::from_secs(30);

/// The memory of an entry itself.
const ENTRY_BYTES: u64 = 256;

pub(super) type Decoded = Arc<dyn Any + Send + Sync>;

/// A hash of a value's description, and the type to which it is decoded.
pub(super) type Key = ([u8; 32], TypeId);

pub(super) type Waiter = oneshot::Sender<Result<Decoded>>;

/// What happens to a value for which there is no room.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Residency {
    /// It displaces any value that is not in use.
    Required,
    /// It displaces only stale values, and is otherwise not kept. A repeated scan of a large dataset thus keeps a fixed
    /// part in memory, whereas LRU would evict each block before its next use.
    Optional,
}

/// The decoded values of a peer. Methods return what they evict, so that no user's code runs under the lock.
pub(super) struct DecodedCache {
    pub(super) budget_bytes: u64,
    /// Optional values are admitted up to this total.
    optional_bytes: u64,
    pub(super) used_bytes: u64,
    entries: BTreeMap<Key, Entry>,
    /// The callers that wait for each value that is being loaded.
    pub(super) loading: BTreeMap<Key, Vec<Waiter>>,
    /// The number of values that were ever admitted.
    pub(super) admissions: u64,
    pub(super) is_swept: bool,
}

struct Entry {
    /// `None` while it is being loaded.
    value: Option<Decoded>,
    bytes: u64,
    /// The value's last chunk, which is held for as long as a handle lives.
    chunk: Option<ChunkId>,
    idle: Duration,
}

impl Entry {
    fn is_in_use(&self) -> bool {
        self.value.as_ref().is_none_or(|value| Arc::strong_count(value) > 1)
    }
}

impl DecodedCache {
    /// The outputs of tasks get an eighth of a peer's memory. Blocks get a quarter, and all values together half.
    pub(super) fn beside_outputs(output_bytes: u64) -> Self {
        Self {
            budget_bytes: output_bytes.saturating_mul(4).max(BUDGET_BYTES_MIN),
            optional_bytes: output_bytes.saturating_mul(2),
            used_bytes: 0,
            entries: BTreeMap::new(),
            loading: BTreeMap::new(),
            admissions: 0,
            is_swept: false,
        }
    }

    pub(super) fn get(&mut self, key: &Key) -> Option<Decoded> {
        let entry = self.entries.get_mut(key)?;
        entry.idle = Duration::ZERO;
        entry.value.clone()
    }

    /// Reserves room for a value that is about to be loaded. Returns `None` if there is none.
    pub(super) fn reserve(
        &mut self,
        key: Key,
        bytes: u64,
        chunk: Option<ChunkId>,
        residency: Residency,
    ) -> Option<Vec<Decoded>> {
        let bytes = bytes.saturating_add(ENTRY_BYTES);
        let (limit, idle_min) = match residency {
            Residency::Required => (self.budget_bytes, Duration::ZERO),
            Residency::Optional => (self.optional_bytes, STALE),
        };
        let mut excess = self.used_bytes.saturating_add(bytes).saturating_sub(limit);
        let mut victims = Vec::new();
        if excess > 0 {
            let mut unused: Vec<_> =
                self.entries.iter().filter(|(_, it)| !it.is_in_use() && it.idle >= idle_min).collect();
            unused.sort_by_key(|(_, entry)| Reverse(entry.idle));
            let mut unused = unused.into_iter();
            while excess > 0 {
                let (key, entry) = unused.next()?;
                excess = excess.saturating_sub(entry.bytes);
                victims.push(*key);
            }
        }
        self.entries.insert(key, Entry { value: None, bytes, chunk, idle: Duration::ZERO });
        self.used_bytes += bytes;
        self.admissions += 1;
        Some(victims.iter().filter_map(|key| self.remove(key)).collect())
    }

    /// Ends a load, and returns its waiters. A failure is not remembered.
    pub(super) fn finish(&mut self, key: &Key, value: Option<&Decoded>) -> Vec<Waiter> {
        match (self.entries.get_mut(key), value) {
            (Some(entry), Some(value)) => entry.value = Some(value.clone()),
            _ => drop(self.remove(key)),
        }
        self.loading.remove(key).unwrap_or_default()
    }

    /// Lets time pass, and returns the chunks of the values that were not used during it.
    pub(super) fn age(&mut self, time: Duration) -> Vec<ChunkId> {
        for entry in self.entries.values_mut() {
            entry.idle = if entry.is_in_use() { Duration::ZERO } else { entry.idle + time };
        }
        self.entries.values().filter(|entry| entry.idle > time).filter_map(|entry| entry.chunk).collect()
    }

    /// Evicts the idle values to which no handle refers any more.
    pub(super) fn evict_released(&mut self, unheld: &BTreeSet<ChunkId>) -> Vec<Decoded> {
        let is_released = |entry: &Entry| match entry.chunk {
            Some(chunk) => !entry.idle.is_zero() && unheld.contains(&chunk),
            None => entry.idle >= STALE,
        };
        let keys: Vec<Key> = self.entries.iter().filter(|(_, entry)| is_released(entry)).map(|(key, _)| *key).collect();
        keys.iter().filter_map(|key| self.remove(key)).collect()
    }

    fn remove(&mut self, key: &Key) -> Option<Decoded> {
        let entry = self.entries.remove(key)?;
        self.used_bytes -= entry.bytes;
        entry.value
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn key(number: u8) -> Key {
        ([number; 32], TypeId::of::<()>())
    }

    /// Loads a value of 30 MiB, and returns it if it was admitted.
    fn load(cache: &mut DecodedCache, number: u8, residency: Residency) -> Option<Decoded> {
        cache.reserve(key(number), 30 << 20, Some(ChunkId::of(&[number])), residency)?;
        cache.finish(&key(number), Some(&(Arc::new(()) as Decoded)));
        cache.get(&key(number))
    }

    #[test]
    fn a_scan_beyond_the_budget_keeps_its_first_blocks_until_they_are_stale() {
        let mut cache = DecodedCache::beside_outputs(32 << 20);
        assert_eq!([0, 1, 2].map(|n| load(&mut cache, n, Residency::Optional).is_some()), [true, true, false]);
        cache.age(STALE);
        cache.get(&key(0));
        assert!(load(&mut cache, 2, Residency::Optional).is_some());
        assert_eq!([0, 1, 2].map(|n| cache.get(&key(n)).is_some()), [true, false, true]);
    }

    #[test]
    fn a_value_in_use_is_never_evicted_and_counts_against_the_budget() {
        let mut cache = DecodedCache::beside_outputs(32 << 20);
        let mut used: Vec<_> = (0..9).filter_map(|n| load(&mut cache, n, Residency::Required)).collect();
        assert_eq!(used.len(), 4);
        used.pop();
        assert!(load(&mut cache, 4, Residency::Required).is_some());
        cache.age(STALE);
        assert!(cache.evict_released(&BTreeSet::new()).is_empty());
        assert_eq!(cache.evict_released(&(0..9).map(|n| ChunkId::of(&[n])).collect()).len(), 1);
    }

    #[test]
    fn a_failed_load_returns_its_room() {
        let mut cache = DecodedCache::beside_outputs(0);
        cache.reserve(key(0), 1, None, Residency::Required).unwrap();
        cache.finish(&key(0), None);
        assert_eq!(cache.used_bytes, 0);
    }
}
