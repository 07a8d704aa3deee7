//! Brings all values of each key together.

use std::cmp::Ordering;
use std::iter::once;
use std::rc::Rc;
use std::sync::Arc;

use shoal_types::{Error, Result};

use super::external_sort::sort_run;
use crate::encoding::decode_prefix;
use crate::pipeline::context::TaskContext;
use crate::pipeline::graph::Partitioning;
use crate::pipeline::shuffle::{Input, KeyTable, Side, Slice, split_by_key, table_hash};
use crate::run::{Run, RunReader};
use crate::{Dataset, Key, Rows, Value};

/// A group of this size is collected even on a peer with a smaller budget.
const GROUP_BYTES_ALLOWED: u64 = 64 << 20;

/// A key, with its values in each of two datasets.
type Cogroup<K, V, W> = (K, (Rows<V>, Rows<W>));

enum Group<V> {
    InMemory(Vec<V>),
    /// The serialized pairs of a hot key.
    Streamed(Run),
}

impl<K: Key, V: Value> Dataset<(K, V)> {
    /// Collects the values of each key, in their order. The order of the keys is reproducible, but not sorted.
    ///
    /// The job fails if the values of one key exceed a peer's memory. [`Dataset::map_groups`] has no such limit.
    #[track_caller]
    pub fn group_by_key(self) -> Dataset<(K, Vec<V>)> {
        self.groups().then_keeping_keys("collect", (), |groups, _, task| {
            let context = task.clone();
            let collect = move |(key, group)| match group {
                Group::InMemory(values) => Ok((key, values)),
                Group::Streamed(run) => Ok((key, collect_hot_key::<K, V>(run, &context)?)),
            };
            Rows::checked(task, groups.map(collect))
        })
    }

    /// Calls a function once for each key, with an iterator over its values in their order.
    ///
    /// The values of a hot key are streamed from disk, so they may exceed memory.
    #[track_caller]
    pub fn map_groups<U: 'static>(self, map: impl Fn(K, Rows<V>) -> U + Send + Sync + 'static) -> Dataset<U> {
        self.groups().then("map_groups", map, |groups, map, task| {
            let task = task.clone();
            Rows::new(groups.map(move |(key, group)| match group {
                Group::InMemory(values) => map(key, Rows::new(values.into_iter())),
                Group::Streamed(run) => map(key, stream_values::<K, V>(run, &task)),
            }))
        })
    }

    /// Gives each key with an iterator over its values, in a stable ascending order. Follow it with `map` or `flat_map`.
    ///
    /// The values of a hot key are sorted on disk, so they may exceed memory.
    #[track_caller]
    pub fn group_sorted_by(
        self,
        compare: impl Fn(&V, &V) -> Ordering + Send + Sync + 'static,
    ) -> Dataset<(K, Rows<V>)> {
        self.groups().then_keeping_keys("sort groups", compare, |groups, compare, task| {
            let (context, by_value) = (task.clone(), compare.clone());
            let by_value = Arc::new(move |one: &(K, V), other: &(K, V)| by_value(&one.1, &other.1));
            let sort = move |(key, group)| match group {
                Group::InMemory(mut values) => {
                    values.sort_by(&*compare);
                    Ok((key, Rows::new(values.into_iter())))
                }
                Group::Streamed(run) => {
                    Ok((key, Rows::new(sort_run(run, &by_value, &context)?.map(|(_, value)| value))))
                }
            };
            Rows::checked(task, groups.map(sort))
        })
    }

    /// Like [`Dataset::group_sorted_by`], by a key of each value, such as its time.
    #[track_caller]
    pub fn group_sorted_by_key<S: Ord>(self, key: impl Fn(&V) -> S + Send + Sync + 'static) -> Dataset<(K, Rows<V>)> {
        self.group_sorted_by(move |one, other| key(one).cmp(&key(other)))
    }

    /// Gives each key of either dataset with an iterator over its values in each. Follow it with `map` or `flat_map`.
    ///
    /// The values keep their order. Those of a hot key are streamed from disk, so they may exceed memory.
    #[track_caller]
    pub fn cogroup<W: Value>(self, other: Dataset<(K, W)>) -> Dataset<Cogroup<K, V, W>> {
        let both = self.map_values(|left| (Some(left), None)).union(other.map_values(|right| (None, Some(right))));
        both.groups().then_keeping_keys("cogroup", (), |groups, _, task| {
            let task = task.clone();
            Rows::new(groups.map(move |(key, group)| {
                let sides = match group {
                    Group::InMemory(values) => {
                        let (left, right): (Vec<_>, Vec<_>) = values.into_iter().unzip();
                        (Rows::new(left.into_iter().flatten()), Rows::new(right.into_iter().flatten()))
                    }
                    Group::Streamed(run) => {
                        let values = || stream_values::<K, (Option<V>, Option<W>)>(run.clone(), &task);
                        (
                            Rows::new(values().filter_map(|value| value.0)),
                            Rows::new(values().filter_map(|value| value.1)),
                        )
                    }
                };
                (key, sides)
            }))
        })
    }

    #[track_caller]
    fn groups(self) -> Dataset<(K, Group<V>)> {
        let (side, stages) = Side::new(self);
        Dataset::shuffled("group", [stages], Partitioning::ByKey, move |task| {
            let [input] = Input::take(task)?;
            let slices = split_by_key::<K, 1>([side.read_serialized(input, task)?], task);
            let context = task.clone();
            Ok(Rows::flattened(task, slices.map(move |slice| group_slice(slice?, &context))))
        })
    }
}

fn group_slice<K: Key, V: Value>(slice: Slice<1>, task: &Rc<TaskContext>) -> Result<Rows<(K, Group<V>)>> {
    match slice {
        Slice::Small([run]) => {
            let mut groups = KeyTable::<K, Vec<V>>::default();
            for (key, value) in Rows::of_run(task, run) {
                match groups.find(table_hash(&key), &key) {
                    Ok(position) => groups[position].push(value),
                    Err(vacancy) => groups.insert(vacancy, key, vec![value]),
                }
            }
            task.check()?;
            Ok(Rows::new(groups.into_entries().map(|(key, values)| (key, Group::InMemory(values)))))
        }
        Slice::HotKey([run]) => {
            let key = RunReader::new(run.clone()).next(decode_prefix::<K>)?;
            Ok(Rows::new(key.into_iter().zip(once(Group::Streamed(run)))))
        }
    }
}

fn stream_values<K: Key, V: Value>(run: Run, task: &Rc<TaskContext>) -> Rows<V> {
    Rows::new(Rows::<(K, V)>::of_run(task, run).map(|(_, value)| value))
}

/// Collects the values of one key, unless they would exhaust the peer's memory.
fn collect_hot_key<K: Key, V: Value>(run: Run, task: &Rc<TaskContext>) -> Result<Vec<V>> {
    let limit = task.peer.config.memory_bytes.max(GROUP_BYTES_ALLOWED);
    let count_max = limit.saturating_sub(run.bytes()) / size_of::<V>().max(1) as u64;
    let mut values = stream_values::<K, V>(run, task);
    let collected = values.by_ref().take(count_max as usize).collect();
    if values.next().is_some() {
        let what = format!("group_by_key in '{}' found a key whose values exceed {} MiB", task.name, limit >> 20);
        return Err(Error::invalid(what, "use reduce_by_key, or map_groups, which streams the values of a key"));
    }
    task.check().map(|()| collected)
}
