//! Caches decoded Parquet columns across queries.

use std::collections::HashSet;
use std::fmt;
use std::hash::{BuildHasher, RandomState};
use std::sync::Arc;

use arrow::array::ArrayData;
use arrow::datatypes::DataType;
use parking_lot::Mutex;
use quick_cache::sync::Cache;
use quick_cache::{DefaultHashBuilder, OptionsBuilder, Weighter};

use super::compact::CompactArray;

/// A column of a row group takes at most this share of the cache.
const COLUMN_SHARE: u64 = 8;

/// The cache shrinks and grows in steps of this size.
const ROOM_STEP_BYTES: u64 = 1 << 20;

/// A column is bulky if it takes more than this for each row, and more than this in all. Fresh memory for it costs more
/// than decoding it, so it is cached only when it is decoded a second time.
const LEAN_ROW_BYTES_MAX: u64 = 6;
const LEAN_BYTES_MAX: u64 = 256 << 10;

/// After so many noted columns, the cache forgets which it has seen.
const SEEN_MAX: usize = 1 << 16;

/// Identifies a cached column: the file's snapshot key, the row group, and the column's name and type in the table.
#[derive(Debug, Clone, PartialEq, Eq, Hash)]
pub(super) struct ColumnKey {
    pub file: Arc<str>,
    pub row_group: usize,
    pub name: String,
    pub data_type: DataType,
}

impl ColumnKey {
    fn in_any_row_group(&self) -> Self {
        Self { row_group: usize::MAX, ..self.clone() }
    }
}

/// A column of a row group, batch by batch.
#[derive(Debug, Clone)]
pub(super) struct DecodedColumn {
    pub batches: Arc<Vec<CompactArray>>,
    bytes: u64,
}

/// Caches decoded columns, up to a number of bytes. It is scan-resistant: columns read once do not evict those read
/// often.
pub struct ColumnCache {
    columns: Option<Cache<ColumnKey, DecodedColumn, ColumnWeighter>>,
    /// The hashes of the keys of columns that a scan wanted and did not cache.
    seen: Mutex<HashSet<u64>>,
    hasher: RandomState,
    bytes_max: u64,
}

#[derive(Clone)]
struct ColumnWeighter;

impl Weighter<ColumnKey, DecodedColumn> for ColumnWeighter {
    fn weight(&self, _: &ColumnKey, column: &DecodedColumn) -> u64 {
        column.bytes.max(1)
    }
}

impl ColumnCache {
    /// Keeps nothing if `bytes_max` is 0.
    pub fn new(bytes_max: u64) -> Self {
        // One shard: lookups are few, and a column may be large.
        let options = OptionsBuilder::new().shards(1).weight_capacity(bytes_max).build().ok();
        let options = options.filter(|_| bytes_max > 0);
        let columns = options.map(|options| {
            Cache::with_options(options, ColumnWeighter, DefaultHashBuilder::default(), Default::default())
        });
        Self { columns, seen: Mutex::default(), hasher: RandomState::new(), bytes_max }
    }

    pub(super) fn get(&self, key: &ColumnKey) -> Option<DecodedColumn> {
        self.columns.as_ref()?.get(key)
    }

    pub(super) fn insert(&self, key: ColumnKey, batches: Vec<CompactArray>, bytes: u64) {
        let Some(columns) = self.columns.as_ref().filter(|_| bytes <= self.column_bytes_max()) else { return };
        let rows: u64 = batches.iter().map(|batch| batch.rows().len() as u64).sum();
        let has_dictionary = matches!(batches.last(), Some(CompactArray::Dictionary { .. }));
        let is_bulky = !has_dictionary && bytes > lean_bytes_max(rows);
        if is_bulky {
            if !self.admits_bulky(&key) {
                return self.note(&key);
            }
            self.note(&key.in_any_row_group());
        }
        columns.insert(key, DecodedColumn { batches: Arc::new(batches), bytes });
    }

    /// Whether a column has been decoded before, or another row group of it twice.
    pub(super) fn admits_bulky(&self, key: &ColumnKey) -> bool {
        self.has_seen(key) || self.has_seen(&key.in_any_row_group())
    }

    /// Notes that a scan wanted a column and did not cache it.
    pub(super) fn note(&self, key: &ColumnKey) {
        let mut seen = self.seen.lock();
        if seen.len() >= SEEN_MAX {
            seen.clear();
        }
        seen.extend(self.columns.is_some().then(|| self.hasher.hash_one(key)));
    }

    /// Whether a column was noted, and is therefore worth caching.
    pub(super) fn has_seen(&self, key: &ColumnKey) -> bool {
        self.seen.lock().contains(&self.hasher.hash_one(key))
    }

    /// Limits the cache to `room` bytes until the next call.
    pub fn fit_into(&self, room: u64) {
        let bytes = (room - room % ROOM_STEP_BYTES).max(ROOM_STEP_BYTES).min(self.bytes_max);
        if let Some(columns) = self.columns.as_ref().filter(|columns| columns.capacity() != bytes) {
            columns.set_capacity(bytes);
        }
    }

    /// Returns the size of the largest column that the cache accepts.
    pub(super) fn column_bytes_max(&self) -> u64 {
        self.bytes_max / COLUMN_SHARE
    }
}

/// Returns the size beyond which a column without a dictionary is bulky.
pub(super) fn lean_bytes_max(rows: u64) -> u64 {
    LEAN_BYTES_MAX.max(rows.saturating_mul(LEAN_ROW_BYTES_MAX))
}

impl fmt::Debug for ColumnCache {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "ColumnCache({} bytes)", self.bytes_max)
    }
}

/// Counts the memory that arrays retain. A shared buffer, as in batches of text, counts once.
#[derive(Debug, Default)]
pub(super) struct RetainedMemory {
    seen: HashSet<usize>,
    pub bytes: u64,
}

impl RetainedMemory {
    pub(super) fn add(&mut self, data: &ArrayData) {
        for buffer in data.buffers().iter().chain(data.nulls().map(|nulls| nulls.buffer())) {
            if self.seen.insert(buffer.data_ptr().as_ptr() as usize) {
                self.bytes += buffer.capacity() as u64;
            }
        }
        data.child_data().iter().for_each(|child| self.add(child));
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use arrow::array::{Array, ArrayRef, Int64Array, StringViewArray};

    fn key(row_group: usize) -> ColumnKey {
        ColumnKey { file: "f".into(), row_group, name: "a".into(), data_type: DataType::Int64 }
    }

    fn insert(cache: &ColumnCache, row_group: usize, count: i64) {
        let numbers: ArrayRef = Arc::new(Int64Array::from_iter_values(0..count));
        let bytes = bytes_of(std::slice::from_ref(&numbers));
        cache.insert(key(row_group), vec![CompactArray::Plain(numbers)], bytes);
    }

    fn bytes_of(arrays: &[ArrayRef]) -> u64 {
        let mut held = RetainedMemory::default();
        arrays.iter().for_each(|array| held.add(&array.to_data()));
        held.bytes
    }

    #[test]
    fn the_cache_holds_no_more_than_it_may() {
        let cache = ColumnCache::new(64 << 10);
        for row_group in 0..100 {
            insert(&cache, row_group, 512);
        }
        let held: u64 = (0..100).filter_map(|at| cache.get(&key(at))).map(|column| column.bytes).sum();
        assert!((1..=64 << 10).contains(&held), "{held}");
        insert(&cache, 200, 4_096);
        assert!(cache.get(&key(200)).is_none(), "a column of half the cache was kept");
    }

    #[test]
    fn the_cache_gives_way_and_grows_again() {
        let cache = ColumnCache::new(8 << 20);
        let fill = || (0..64).for_each(|row_group| insert(&cache, row_group, 8_192));
        let held = || (0..64).filter_map(|at| cache.get(&key(at))).map(|column| column.bytes).sum::<u64>();
        fill();
        cache.fit_into(0);
        assert!(held() <= ROOM_STEP_BYTES);
        cache.fit_into(u64::MAX);
        fill();
        assert_eq!(held(), 4 << 20);
    }

    #[test]
    fn a_bulky_column_is_kept_the_second_time() {
        let cache = ColumnCache::new(8 << 20);
        insert(&cache, 0, 100_000);
        assert!(cache.get(&key(0)).is_none());
        insert(&cache, 0, 100_000);
        assert!(cache.get(&key(0)).is_some());
        insert(&cache, 1, 100_000);
        assert!(cache.get(&key(1)).is_some(), "a row group that another peer used to scan");
    }

    #[test]
    fn a_cache_of_no_bytes_keeps_nothing() {
        let cache = ColumnCache::new(0);
        insert(&cache, 0, 1);
        assert!(cache.get(&key(0)).is_none());
    }

    #[test]
    fn shared_text_is_counted_once() {
        let text = "a text that is too long for a view of it ".repeat(100);
        let all: ArrayRef = Arc::new(StringViewArray::from_iter_values([&text, &text]));
        let one = bytes_of(std::slice::from_ref(&all));
        let halves = [all.slice(0, 1), all.slice(1, 1)];
        assert!(bytes_of(&halves) < one + one / 2);
    }
}
