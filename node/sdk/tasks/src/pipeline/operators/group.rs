//! Brings all values of each key together.

use std::iter::once;
use std::rc::Rc;

use shoal_types::{Error, Result};

use crate::encoding::decode_prefix;
use crate::pipeline::context::TaskContext;
use crate::pipeline::graph::Partitioning;
use crate::pipeline::shuffle::{Input, KeyTable, Side, Slice, split_by_key, table_hash};
use crate::run::{Run, RunReader};
use crate::{Dataset, Key, Rows, Value};

/// A group of this size is collected even on a peer with a smaller budget.
const GROUP_BYTES_ALLOWED: u64 = 64 << 20;

enum Group<V> {
    InMemory(Vec<V>),
    /// The serialized pairs of a hot key.
    Streamed(Run),
}

impl<K: Key, V: Value> Dataset<(K, V)> {
    /// Collects the values of each key, in their order. The order of the keys is reproducible, but not sorted.
    ///
    /// The job fails if the values of one key exceed a peer's memory. [`Dataset::map_groups`] has no such limit.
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
    pub fn map_groups<U: 'static>(self, map: impl Fn(K, Rows<V>) -> U + Send + Sync + 'static) -> Dataset<U> {
        self.groups().then("map_groups", map, |groups, map, task| {
            let task = task.clone();
            Rows::new(groups.map(move |(key, group)| match group {
                Group::InMemory(values) => map(key, Rows::new(values.into_iter())),
                Group::Streamed(run) => map(key, stream_values::<K, V>(run, &task)),
            }))
        })
    }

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
