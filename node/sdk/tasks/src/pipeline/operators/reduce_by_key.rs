//! Hash aggregation, with a combiner before the shuffle.

use std::sync::Arc;

use shoal_types::Result;

use crate::encoding::encode;
use crate::pipeline::context::TaskContext;
use crate::pipeline::graph::Partitioning;
use crate::pipeline::shuffle::{BATCH_KEYS, Buckets, Input, KeyTable, Side, Slice, read_ahead, split_by_key};
use crate::{Dataset, Key, Rows, Value};

/// The memory that an entry is assumed to take beyond its serialized size.
const ENTRY_OVERHEAD_BYTES: u64 = 64;

/// A combiner may take this multiple of an operator's working size, since its estimate includes that overhead.
const COMBINER_FACTOR: u64 = 4;

/// The number of entries that are serialized to estimate a table's size.
const SAMPLED_ENTRIES: usize = 16;

/// One value for each key. It is `None` only while it is being reduced.
struct Aggregates<K, V>(KeyTable<K, Option<V>>);

impl<K: Key, V: Value> Dataset<(K, V)> {
    /// Combines the values of each key into one. The order of the keys is reproducible, but not sorted.
    ///
    /// `reduce` must be associative. It gets the earlier value first, so it need not be commutative. Each task
    /// combines its own values before the shuffle, which makes this much cheaper than [`Dataset::group_by_key`].
    pub fn reduce_by_key(self, reduce: impl Fn(V, V) -> V + Send + Sync + 'static) -> Self {
        let total = Arc::new(reduce);
        let partial = total.clone();
        let (side, stages) =
            Side::with_writer(self, Arc::new(move |pairs, buckets, task| combine(pairs, &*partial, buckets, task)));
        Self::shuffled("reduce_by_key", [stages], Partitioning::ByKey, move |task| {
            let [input] = Input::take(task)?;
            let slices = split_by_key::<K, 1>([side.read_serialized(input, task)?], task);
            let reduce = total.clone();
            let context = task.clone();
            let aggregate = move |slice: Result<Slice<1>>| {
                let (Slice::Small([run]) | Slice::HotKey([run])) = slice?;
                let mut aggregates = Aggregates(KeyTable::default());
                aggregates.add(&mut Rows::of_run(&context, run), usize::MAX, &*reduce);
                context.check().map(|()| aggregates.into_pairs())
            };
            Ok(Rows::flattened(task, slices.map(aggregate)))
        })
    }
}

impl<T: Key> Dataset<T> {
    /// Keeps the first of each set of equal rows. The order is reproducible, but not sorted.
    pub fn distinct(self) -> Self {
        self.map(|row| (row, ())).reduce_by_key(|(), ()| ()).map(|(row, ())| row)
    }
}

/// Reduces a task's pairs, and writes the table out whenever it is full. Those moments depend on the pairs alone.
fn combine<K: Key, V: Value>(
    mut pairs: Rows<(K, V)>,
    reduce: &impl Fn(V, V) -> V,
    buckets: &mut Buckets,
    task: &TaskContext,
) -> Result<()> {
    let mut has_more = true;
    while has_more {
        let mut aggregates = Aggregates(KeyTable::default());
        let mut added = 0;
        while has_more && aggregates.estimate_bytes()? <= COMBINER_FACTOR * task.working_bytes {
            // Estimates become rarer as the table ages, down to one for each 64 Ki pairs.
            let batch = (added / 2).clamp(16, 1 << 16);
            has_more = aggregates.add(&mut pairs, batch, reduce) == batch;
            added += batch;
        }
        buckets.extend_by_key(aggregates.into_pairs())?;
    }
    Ok(())
}

impl<K: Key, V: Value> Aggregates<K, V> {
    /// Adds at most `limit` pairs, and returns their number.
    fn add(&mut self, pairs: &mut Rows<(K, V)>, limit: usize, reduce: &impl Fn(V, V) -> V) -> usize {
        let table = &mut self.0;
        let mut batch = Vec::new();
        let mut hashes = [0; BATCH_KEYS];
        let mut count = 0;
        let mut has_more = true;
        while has_more && count < limit {
            has_more = read_ahead(pairs, &mut batch, limit - count);
            count += batch.len();
            table.prefetch(&batch, &mut hashes, Option::is_some);
            for ((key, later), hash) in batch.drain(..).zip(&hashes) {
                match table.find(*hash, &key) {
                    Ok(position) => {
                        let value = &mut table[position];
                        *value = value.take().map(|earlier| reduce(earlier, later));
                    }
                    Err(vacancy) => table.insert(vacancy, key, Some(later)),
                }
            }
        }
        count
    }

    fn estimate_bytes(&self) -> Result<u64> {
        let entries = self.0.entries();
        let stride = entries.len().div_ceil(SAMPLED_ENTRIES).max(1);
        let mut sample = Vec::new();
        entries.iter().step_by(stride).try_for_each(|entry| encode(&entry, &mut sample))?;
        Ok(sample.len() as u64 * stride as u64 + entries.len() as u64 * ENTRY_OVERHEAD_BYTES)
    }

    fn into_pairs(self) -> impl Iterator<Item = (K, V)> {
        self.0.into_entries().filter_map(|(key, value)| Some((key, value?)))
    }
}
