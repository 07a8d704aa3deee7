//! Hash aggregation, with a combiner before the shuffle.

use std::sync::Arc;

use shoal_types::Result;

use crate::encoding::encode;
use crate::pipeline::graph::Partitioning;
use crate::pipeline::shuffle::{BATCH_KEYS, Input, KeyTable, Side, Slice, read_ahead, split_by_key};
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
    #[track_caller]
    pub fn reduce_by_key(self, reduce: impl Fn(V, V) -> V + Send + Sync + 'static) -> Self {
        let total = Arc::new(move |earlier: Option<V>, later| match earlier {
            Some(earlier) => reduce(earlier, later),
            None => later,
        });
        let partial = total.clone();
        let (side, stages) = Side::with_writer(
            self,
            Arc::new(move |pairs, buckets, task| {
                combine(pairs, partial.clone(), task.working_bytes).try_for_each(|pairs| buckets.extend_by_key(pairs?))
            }),
        );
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

    /// Folds the values of each key into a state of another type, in their order.
    ///
    /// Each task folds its own values before the shuffle, starting from `initial()`. `merge` then combines those states
    /// as in [`Dataset::reduce_by_key`].
    #[track_caller]
    pub fn fold_by_key<A: Value>(
        self,
        initial: impl Fn() -> A + Send + Sync + 'static,
        add: impl Fn(A, V) -> A + Send + Sync + 'static,
        merge: impl Fn(A, A) -> A + Send + Sync + 'static,
    ) -> Dataset<(K, A)> {
        let add = move |state: Option<A>, value| add(state.unwrap_or_else(&initial), value);
        self.then_keeping_keys("fold_by_key", add, |pairs, add, task| {
            Rows::flattened(task, combine(pairs, add, task.working_bytes))
        })
        .reduce_by_key(merge)
    }
}

impl<T: Key> Dataset<T> {
    /// Keeps the first of each set of equal rows. The order is reproducible, but not sorted.
    #[track_caller]
    pub fn distinct(self) -> Self {
        self.map(|row| (row, ())).reduce_by_key(|(), ()| ()).map(|(row, ())| row)
    }
}

/// Aggregates a task's pairs, and yields the table whenever it is full. Those moments depend on the pairs alone.
fn combine<K: Key, V: Value, A: Value>(
    mut pairs: Rows<(K, V)>,
    add: Arc<impl Fn(Option<A>, V) -> A>,
    working_bytes: u64,
) -> impl Iterator<Item = Result<impl Iterator<Item = (K, A)>>> {
    let mut has_more = true;
    let mut fill = move || {
        let (mut aggregates, mut added) = (Aggregates(KeyTable::default()), 0);
        while has_more && aggregates.estimate_bytes()? <= COMBINER_FACTOR * working_bytes {
            // Estimates become rarer as the table ages, down to one for each 64 Ki pairs.
            let batch = (added / 2).clamp(16, 1 << 16);
            let count = aggregates.add(&mut pairs, batch, &*add);
            (has_more, added) = (count == batch, added + count);
        }
        Ok((added > 0).then(|| aggregates.into_pairs()))
    };
    std::iter::from_fn(move || fill().transpose())
}

impl<K: Key, A: Value> Aggregates<K, A> {
    /// Adds at most `limit` pairs, and returns their number.
    fn add<V: Value>(&mut self, pairs: &mut Rows<(K, V)>, limit: usize, add: &impl Fn(Option<A>, V) -> A) -> usize {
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
                        *value = value.take().map(|earlier| add(Some(earlier), later));
                    }
                    Err(vacancy) => table.insert(vacancy, key, Some(add(None, later))),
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

    fn into_pairs(self) -> impl Iterator<Item = (K, A)> {
        self.0.into_entries().filter_map(|(key, value)| Some((key, value?)))
    }
}
