//! Operators that need no shuffle. They keep the partitions and the order of the rows.

use std::fmt::Display;
use std::rc::Rc;

use shoal_types::Result;

use crate::pipeline::context::TaskContext;
use crate::pipeline::rows::{is_unordered, sort_by_bytes};
use crate::{Dataset, Rows, Value};

impl<T: 'static> Dataset<T> {
    /// Replaces each row by the result of a function.
    pub fn map<U: 'static>(self, map: impl Fn(T) -> U + Send + Sync + 'static) -> Dataset<U> {
        self.then("map", map, |rows, map, _| Rows::new(rows.map(move |row| map(row))))
    }

    /// Like [`Dataset::map`], for a function that can fail. An error fails the job with its message.
    pub fn try_map<U: 'static, E: Display>(
        self,
        map: impl Fn(T) -> Result<U, E> + Send + Sync + 'static,
    ) -> Dataset<U> {
        self.then("try_map", map, |rows, map, task| {
            let context = task.clone();
            Rows::checked(task, rows.map(move |row| context.user_result(map(row))))
        })
    }

    /// Keeps the rows for which the predicate is true.
    pub fn filter(self, keeps: impl Fn(&T) -> bool + Send + Sync + 'static) -> Self {
        self.then_keeping_keys("filter", keeps, |rows, keeps, _| Rows::new(rows.filter(move |row| keeps(row))))
    }

    /// Maps each row, and drops those for which the function returns `None`.
    pub fn filter_map<U: 'static>(self, map: impl Fn(T) -> Option<U> + Send + Sync + 'static) -> Dataset<U> {
        self.then("filter_map", map, |rows, map, _| Rows::new(rows.filter_map(move |row| map(row))))
    }

    /// Replaces each row by any number of rows.
    ///
    /// The items of a `HashMap` or a `HashSet` are put in a reproducible order. As with [`Iterator::flat_map`], an
    /// `Err` counts as no rows: use [`Dataset::try_flat_map`] to fail the job.
    pub fn flat_map<C>(self, map: impl Fn(T) -> C + Send + Sync + 'static) -> Dataset<C::Item>
    where
        C: IntoIterator<Item: Value> + 'static,
    {
        self.then("flat_map", map, |rows, map, task| flatten(task, rows.map(move |row| Ok(map(row)))))
    }

    /// Like [`Dataset::flat_map`], for a function that can fail. An error fails the job with its message.
    pub fn try_flat_map<C, E: Display>(
        self,
        map: impl Fn(T) -> Result<C, E> + Send + Sync + 'static,
    ) -> Dataset<C::Item>
    where
        C: IntoIterator<Item: Value> + 'static,
    {
        self.then("try_flat_map", map, |rows, map, task| {
            let context = task.clone();
            flatten(task, rows.map(move |row| context.user_result(map(row))))
        })
    }

    /// Calls a function once for each partition, also for an empty one, with an iterator over its rows.
    ///
    /// Use it for state that many rows share, such as a buffer or a batch. The function may return a collection or a
    /// lazy iterator. Its result is treated like that of [`Dataset::flat_map`].
    pub fn map_partitions<C>(self, map: impl Fn(Rows<T>) -> C + Send + Sync + 'static) -> Dataset<C::Item>
    where
        C: IntoIterator<Item: Value> + 'static,
    {
        self.then("map_partitions", map, |rows, map, task| {
            task.state.reads_ahead.set(true);
            flatten(task, std::iter::once(Ok(map(rows))))
        })
    }
}

impl<K: 'static, V: 'static> Dataset<(K, V)> {
    /// Maps the value of each pair, and keeps its key.
    ///
    /// Unlike `map`, it preserves a [partitioning by key](Self::partition_by_key).
    pub fn map_values<W: 'static>(self, map: impl Fn(V) -> W + Send + Sync + 'static) -> Dataset<(K, W)> {
        self.then_keeping_keys("map", map, |pairs, map, _| Rows::new(pairs.map(move |(key, value)| (key, map(value)))))
    }
}

fn flatten<C>(task: &Rc<TaskContext>, collections: impl Iterator<Item = Result<C>> + 'static) -> Rows<C::Item>
where
    C: IntoIterator<Item: Value> + 'static,
{
    match is_unordered::<C::IntoIter>() {
        true => Rows::flattened(task, collections.map(|collection| sort_by_bytes(collection?.into_iter()))),
        false => Rows::flattened(task, collections.map(|collection| collection.map(C::into_iter))),
    }
}
