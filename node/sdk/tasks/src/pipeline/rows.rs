//! The iterator that connects the operators of one task.

use std::any::type_name;
use std::fmt;
use std::rc::Rc;

use shoal_types::Result;

use super::context::TaskContext;
use crate::Value;
use crate::encoding::{decode, encode};
use crate::run::{Run, RunReader};

/// An iterator over the rows of one partition, or over the values of one key.
///
/// It reads on demand, so the rows need not fit in memory. It ends early if the task fails or is cancelled, and
/// whatever was computed from it is then discarded.
pub struct Rows<T>(Box<dyn Producer<T>>);

/// An iterator that can also yield many rows for one indirect call.
trait Producer<T> {
    fn next_row(&mut self) -> Option<T>;

    fn read_batch(&mut self, batch: &mut Vec<T>, count: usize);
}

/// Yields the rows of an iterator, and asks before each row or batch whether to stop.
struct Stoppable<I, F> {
    rows: I,
    is_stopped: F,
}

/// Like [`Iterator::flatten`], with less work for each row.
struct Flattened<P, I> {
    task: Rc<TaskContext>,
    parts: P,
    part: Option<I>,
}

impl<T: 'static> Rows<T> {
    pub(crate) fn new(rows: impl Iterator<Item = T> + 'static) -> Self {
        Self(Box::new(Stoppable { rows, is_stopped: || false }))
    }

    /// Yields rows until the task stops.
    pub(crate) fn until_stopped(task: &Rc<TaskContext>, rows: impl Iterator<Item = T> + 'static) -> Self {
        let task = task.clone();
        Self(Box::new(Stoppable { rows, is_stopped: move || task.is_stopped() }))
    }

    /// Yields rows until the task stops. An error fails the task.
    pub(crate) fn checked(task: &Rc<TaskContext>, rows: impl Iterator<Item = Result<T>> + 'static) -> Self {
        Self::until_stopped(task, until_error(task, rows).fuse())
    }

    /// Yields the rows of each part in turn, until the task stops. An error fails the task.
    pub(crate) fn flattened<I: Iterator<Item = T> + 'static>(
        task: &Rc<TaskContext>,
        parts: impl Iterator<Item = Result<I>> + 'static,
    ) -> Self {
        Self(Box::new(Flattened { task: task.clone(), parts: until_error(task, parts).fuse(), part: None }))
    }

    /// Appends `count` rows to the batch, or fewer if they end.
    pub(crate) fn read_batch(&mut self, batch: &mut Vec<T>, count: usize) {
        self.0.read_batch(batch, count);
    }
}

impl<T: Value> Rows<T> {
    /// Decodes the records of a run.
    pub(crate) fn of_run(task: &Rc<TaskContext>, run: Run) -> Self {
        let mut reader = RunReader::new(run);
        let failing = task.clone();
        let next = move || reader.next(decode).map_err(|error| failing.fail(error)).ok()?;
        Self::until_stopped(task, std::iter::from_fn(next))
    }
}

pub(super) fn until_error<T, I: Iterator<Item = Result<T>>>(
    task: &Rc<TaskContext>,
    items: I,
) -> impl Iterator<Item = T> + use<T, I> {
    let task = task.clone();
    items.map_while(move |item| item.map_err(|error| task.fail(error)).ok())
}

impl<I: Iterator, F: Fn() -> bool> Producer<I::Item> for Stoppable<I, F> {
    fn next_row(&mut self) -> Option<I::Item> {
        if (self.is_stopped)() { None } else { self.rows.next() }
    }

    fn read_batch(&mut self, batch: &mut Vec<I::Item>, count: usize) {
        if !(self.is_stopped)() {
            self.rows.by_ref().take(count).for_each(|row| batch.push(row));
        }
    }
}

impl<P: Iterator<Item = I>, I: Iterator> Flattened<P, I> {
    #[inline(never)]
    fn open_next_part(&mut self) -> Option<()> {
        // The finished part frees its memory first.
        self.part = None;
        self.part = Some(self.parts.next()?);
        Some(())
    }
}

impl<P: Iterator<Item = I>, I: Iterator> Producer<I::Item> for Flattened<P, I> {
    fn next_row(&mut self) -> Option<I::Item> {
        while !self.task.is_stopped() {
            match self.part.as_mut().and_then(Iterator::next) {
                None => self.open_next_part()?,
                row => return row,
            }
        }
        None
    }

    fn read_batch(&mut self, batch: &mut Vec<I::Item>, count: usize) {
        let end = batch.len() + count;
        while !self.task.is_stopped() {
            if let Some(part) = &mut self.part {
                batch.extend(part.take(end - batch.len()));
            }
            if batch.len() == end || self.open_next_part().is_none() {
                return;
            }
        }
    }
}

impl<T> Iterator for Rows<T> {
    type Item = T;

    fn next(&mut self) -> Option<T> {
        self.0.next_row()
    }
}

impl<T> fmt::Debug for Rows<T> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Rows").finish_non_exhaustive()
    }
}

/// Whether an iterator draws from a hash table, whose order differs in each process. Only its type's name tells.
pub(crate) fn is_unordered<I: Iterator>() -> bool {
    let modules = ["::hash::map::", "::hash::set::", "hashbrown::map::", "hashbrown::set::"];
    let mut types = modules.into_iter().flat_map(|module| type_name::<I>().split(module).skip(1));
    // The table itself may be an item of an ordered iterator.
    types.any(|name| !name.starts_with("Hash"))
}

/// Gives rows a reproducible order: that of their serialized bytes.
pub(crate) fn sort_by_bytes<T: Value>(rows: impl Iterator<Item = T>) -> Result<impl Iterator<Item = T>> {
    let mut bytes = Vec::new();
    let mut keyed = Vec::new();
    for row in rows {
        let start = bytes.len();
        encode(&row, &mut bytes)?;
        keyed.push((start..bytes.len(), row));
    }
    keyed.sort_unstable_by_key(|(range, _)| &bytes[range.clone()]);
    Ok(keyed.into_iter().map(|(_, row)| row))
}

#[cfg(test)]
mod tests {
    use std::collections::{BTreeMap, HashMap, HashSet};

    use super::*;

    fn check<C: IntoIterator>(_: C) -> bool {
        is_unordered::<C::IntoIter>()
    }

    #[test]
    fn iterators_over_hash_tables_are_recognized_through_adapters() {
        let table = HashMap::<u8, u8>::new;
        assert!(check(table()));
        assert!(check(HashSet::<u8>::new()));
        assert!(check(table().into_values().map(u32::from)));
        assert!(check(table().keys().copied()));
        assert!(!check([table()]));
        assert!(!check(BTreeMap::<u8, u8>::new()));
    }
}
