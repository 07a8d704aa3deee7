//! Reduces pairs by key, in an order that depends on the data alone.

use std::cmp::Reverse;
use std::collections::BinaryHeap;

use shoal_types::Result;

use crate::Value;
use crate::cancellation::check_cancelled;
use crate::encoding::decode;
use crate::output::Output;
use crate::run::{FrameStore, Run, RunReader};

/// The most runs that are merged at once. Each takes a frame of memory. It decides the grouping, and so the bits.
const FAN_IN: usize = 64;

/// Makes one value of an earlier and a later one.
pub(crate) type Reduce<'a, V> = &'a dyn Fn(V, V) -> Result<V>;

/// Reduces neighbours with equal keys, from left to right.
pub(crate) fn reduce_sorted<K: Value + Ord, V: Value>(
    pairs: impl Iterator<Item = Result<(K, V)>>,
    reduce: Reduce<'_, V>,
    mut write: impl FnMut(&K, &V) -> Result<()>,
) -> Result<()> {
    let mut open: Option<(K, V)> = None;
    for pair in pairs {
        let (key, value) = pair?;
        open = Some(match open {
            Some((open_key, earlier)) if open_key == key => (open_key, reduce(earlier, value)?),
            Some((open_key, done)) => {
                check_cancelled()?;
                write(&open_key, &done)?;
                (key, value)
            }
            None => (key, value),
        });
    }
    open.map_or(Ok(()), |(key, value)| write(&key, &value))
}

/// Merges runs that are each sorted by key. Of many, neighbours are first merged into runs in `scratch`.
///
/// The output has a bucket for each range of keys. The second and later ranges begin at `bounds`.
pub(crate) fn merge_runs<K: Value + Ord, V: Value>(
    mut runs: Vec<Run>,
    reduce: Reduce<'_, V>,
    bounds: &[K],
    scratch: &FrameStore,
    output: &mut Output,
) -> Result<()> {
    while runs.len() > FAN_IN {
        let mut rest = std::mem::take(&mut runs).into_iter();
        while rest.len() > 0 {
            let mut merged = Output::new(scratch, 1, false);
            merge_runs::<K, V>(rest.by_ref().take(FAN_IN).collect(), reduce, &[], scratch, &mut merged)?;
            runs.extend(merged.finish()?.0);
        }
    }
    let write = |key: &K, value: &V| output.push_pair_to(bounds.partition_point(|bound| bound <= key), key, value);
    reduce_sorted(SortedPairs::new(runs.into_iter())?, reduce, write)
}

/// The pairs of several runs by key, and those of one key by run.
struct SortedPairs<K, V> {
    /// Each run, with the value of its key in the heap.
    readers: Vec<(RunReader, Option<V>)>,
    heap: BinaryHeap<Reverse<(K, usize)>>,
}

impl<K: Value + Ord, V: Value> SortedPairs<K, V> {
    fn new(runs: impl Iterator<Item = Run>) -> Result<Self> {
        let readers = runs.map(|run| (RunReader::new(run), None)).collect();
        let mut pairs = Self { readers, heap: BinaryHeap::new() };
        (0..pairs.readers.len()).try_for_each(|run| pairs.advance(run))?;
        Ok(pairs)
    }

    fn advance(&mut self, run: usize) -> Result<()> {
        let (reader, waiting) = &mut self.readers[run];
        if let Some((key, value)) = reader.next(decode::<(K, V)>)? {
            *waiting = Some(value);
            self.heap.push(Reverse((key, run)));
        }
        Ok(())
    }
}

impl<K: Value + Ord, V: Value> Iterator for SortedPairs<K, V> {
    type Item = Result<(K, V)>;

    fn next(&mut self) -> Option<Self::Item> {
        let Reverse((key, run)) = self.heap.pop()?;
        let value = self.readers[run].1.take()?;
        Some(self.advance(run).map(|()| (key, value)))
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeMap;

    use super::*;
    use crate::run::MemoryBudget;

    /// Merges so many runs, of which run `n` has every key that divides `n + 1`.
    fn merged(count: u32, memory_bytes: u64, reduce: Reduce<'_, String>) -> Vec<(u32, String)> {
        let store = FrameStore::new(MemoryBudget::new(memory_bytes), None);
        let run = |n: u32| {
            let mut output = Output::new(&store, 1, false);
            (1..9)
                .filter(|key| (n + 1).is_multiple_of(*key))
                .for_each(|key| output.push_pair(&key, &format!("{n} ")).unwrap());
            output.finish().unwrap().0.remove(0)
        };
        let mut output = Output::new(&store, 1, false);
        merge_runs::<u32, String>((0..count).map(run).collect(), reduce, &[], &store, &mut output).unwrap();
        let mut reader = RunReader::new(output.finish().unwrap().0.remove(0));
        std::iter::from_fn(|| reader.next(decode).unwrap()).collect()
    }

    #[test]
    fn values_are_reduced_in_the_order_of_their_runs_through_any_number_of_passes() {
        for count in [0, 1, 64, 65, 64 * 64 + 3] {
            let mut expected = BTreeMap::<u32, String>::new();
            for (n, key) in (0..count)
                .flat_map(|n: u32| (1..9u32).map(move |key| (n, key)))
                .filter(|(n, key)| (n + 1).is_multiple_of(*key))
            {
                expected.entry(key).or_default().push_str(&format!("{n} "));
            }
            assert_eq!(merged(count, u64::MAX, &|earlier, later| Ok(earlier + &later)), Vec::from_iter(expected));
        }
    }

    #[test]
    fn the_grouping_does_not_depend_on_the_memory() {
        let bracket = |earlier, later| Ok(format!("({earlier}{later})"));
        assert_eq!(merged(200, 0, &bracket), merged(200, u64::MAX, &bracket));
    }
}
