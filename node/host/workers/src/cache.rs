//! Shares values that are slow to make, and evicts those that are idle.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use parking_lot::Mutex;
use shoal_types::Result;
use tokio::sync::OnceCell;
use tokio::time::Instant;

pub(crate) trait Cached {
    /// An idle value is evicted after this time.
    const IDLE_TIME_MAX: Duration;
    /// The most idle values that survive a sweep.
    const IDLE_MAX: usize;

    fn is_usable(&self) -> bool;
}

/// A value is idle while the cache has the only reference to it.
pub(crate) struct Cache<K, V>(Mutex<BTreeMap<K, Entry<V>>>);

struct Entry<V> {
    value: Arc<OnceCell<Arc<V>>>,
    last_used: Instant,
}

impl<K: Ord + Clone, V: Cached> Cache<K, V> {
    pub(crate) fn new() -> Self {
        Self(Mutex::default())
    }

    /// Returns the value of a key. If there is no usable one, one caller makes it while the others wait.
    pub(crate) async fn get_or_make(&self, key: K, make: impl Future<Output = Result<Arc<V>>>) -> Result<Arc<V>> {
        let value = {
            let mut entries = self.0.lock();
            let value = entries.remove(&key).filter(Entry::is_usable).map(|entry| entry.value).unwrap_or_default();
            entries.insert(key, Entry { value: value.clone(), last_used: Instant::now() });
            value
        };
        value.get_or_try_init(|| make).await.cloned()
    }

    pub(crate) fn values(&self) -> Vec<Arc<V>> {
        self.0.lock().values().filter_map(|entry| entry.value.get().cloned()).collect()
    }

    /// Evicts unusable values, expired ones, and the least recently used of too many.
    pub(crate) fn sweep(&self, now: Instant) {
        let mut entries = self.0.lock();
        entries.retain(|_, entry| entry.is_usable() && (entry.is_in_use() || entry.value.initialized()));
        let mut idle = Vec::new();
        for (key, entry) in entries.iter_mut() {
            match entry.is_in_use() {
                true => entry.last_used = now,
                false => idle.push((now.duration_since(entry.last_used), key.clone())),
            }
        }
        idle.sort();
        for (rank, (idle_time, key)) in idle.into_iter().enumerate() {
            if rank >= V::IDLE_MAX || idle_time >= V::IDLE_TIME_MAX {
                entries.remove(&key);
            }
        }
    }

    pub(crate) fn clear(&self) {
        self.0.lock().clear();
    }
}

impl<V: Cached> Entry<V> {
    fn is_usable(&self) -> bool {
        self.value.get().is_none_or(|value| value.is_usable())
    }

    fn is_in_use(&self) -> bool {
        Arc::strong_count(&self.value) > 1 || self.value.get().is_some_and(|value| Arc::strong_count(value) > 1)
    }
}

#[cfg(test)]
mod tests {
    use futures::future::ok;

    use super::*;

    impl Cached for u8 {
        const IDLE_TIME_MAX: Duration = Duration::from_secs(3_600);
        const IDLE_MAX: usize = 2;

        fn is_usable(&self) -> bool {
            *self > 0
        }
    }

    #[tokio::test]
    async fn idle_values_are_bounded_and_expire_and_a_used_one_stays() {
        let cache = Cache::<u8, u8>::new();
        let used = cache.get_or_make(9, ok(Arc::new(9))).await.unwrap();
        for value in (0..5).rev() {
            cache.get_or_make(value, ok(Arc::new(value))).await.unwrap();
        }
        cache.sweep(Instant::now());
        assert_eq!(cache.values(), [1, 2, 9].map(Arc::new));
        cache.sweep(Instant::now() + u8::IDLE_TIME_MAX);
        assert_eq!(cache.values(), [used]);
    }
}
