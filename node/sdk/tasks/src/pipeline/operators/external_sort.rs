//! A stable merge sort of one partition that may exceed memory.

use std::cmp::Ordering;
use std::rc::Rc;
use std::sync::Arc;

use shoal_types::Result;

use crate::encoding::decode;
use crate::pipeline::context::TaskContext;
use crate::pipeline::shuffle::Buckets;
use crate::run::{FrameStore, Run, RunReader};
use crate::{Rows, Value};

/// The most runs that are merged at once. Each holds a frame in memory.
const FAN_IN: usize = 64;

pub(super) fn sort_run<T: Value, F>(input: Run, compare: &Arc<F>, task: &Rc<TaskContext>) -> Result<Rows<T>>
where
    F: Fn(&T, &T) -> Ordering + 'static,
{
    let fits_in_memory = input.bytes() <= task.working_bytes;
    let mut reader = RunReader::new(input);
    let mut runs = Vec::new();
    loop {
        let mut batch = read_batch(&mut reader, task.working_bytes)?;
        batch.sort_by(&**compare);
        task.check()?;
        if fits_in_memory {
            return Ok(Rows::checked(task, batch.into_iter().map(Ok)));
        }
        if batch.is_empty() {
            break;
        }
        runs.push(write_run(batch.into_iter(), &task.scratch)?);
    }
    while runs.len() > FAN_IN {
        let store = task.peer.new_store();
        runs = runs.chunks(FAN_IN).map(|runs| write_run(merge(runs, compare, task), &store)).collect::<Result<_>>()?;
    }
    Ok(merge(&runs, compare, task))
}

fn read_batch<T: Value>(reader: &mut RunReader, bytes_max: u64) -> Result<Vec<T>> {
    let mut batch = Vec::new();
    let mut bytes = 0;
    while bytes <= bytes_max
        && let Some((row, length)) = reader.next(|record| Ok((decode(record)?, record.len())))?
    {
        batch.push(row);
        bytes += 1 + length as u64;
    }
    Ok(batch)
}

fn write_run<T: Value>(mut rows: impl Iterator<Item = T>, store: &FrameStore) -> Result<Run> {
    let mut output = Buckets::new(store, 1);
    rows.try_for_each(|row| output.push(0, &row))?;
    Ok(output.finish()?.0.into_iter().collect())
}

/// Merges sorted runs through a balanced tree of two-way merges. Of equal rows, those of earlier runs come first.
fn merge<T: Value, F>(runs: &[Run], compare: &Arc<F>, task: &Rc<TaskContext>) -> Rows<T>
where
    F: Fn(&T, &T) -> Ordering + 'static,
{
    if runs.len() <= 1 {
        return Rows::of_run(task, runs.iter().cloned().collect());
    }
    let (earlier, later) = runs.split_at(runs.len() / 2);
    let mut earlier = merge(earlier, compare, task).peekable();
    let mut later = merge(later, compare, task).peekable();
    let compare = compare.clone();
    Rows::new(std::iter::from_fn(move || match earlier.peek() {
        Some(first) => later.next_if(|other| compare(other, first).is_lt()).or_else(|| earlier.next()),
        None => later.next(),
    }))
}
