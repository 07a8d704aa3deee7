//! Splits a partition by key until each slice fits in memory, as a Grace hash join does.
//!
//! Each split also gives one key a slice of its own. That isolates a hot key, and guarantees progress even if all
//! keys have the same hash. The rows of a key keep their order.

use std::rc::Rc;

use shoal_types::Result;

use super::buckets::Buckets;
use super::key::{Key, bucket_of};
use crate::encoding::decode_prefix;
use crate::pipeline::context::TaskContext;
use crate::run::{Run, RunReader};

/// The most hash buckets of one split.
const FAN_OUT_MAX: u64 = 64;

/// All pairs of some keys, on each of `N` sides.
pub(crate) enum Slice<const N: usize> {
    /// The smallest side fits in memory.
    Small([Run; N]),
    /// All pairs have the same key, and no side fits in memory.
    HotKey([Run; N]),
}

struct Pending<const N: usize> {
    sides: [Run; N],
    level: u64,
    has_one_key: bool,
}

/// Yields the sides of a partition, whose records begin with a `K`, in slices.
pub(crate) fn split_by_key<K: Key, const N: usize>(
    sides: [Run; N],
    task: &Rc<TaskContext>,
) -> impl Iterator<Item = Result<Slice<N>>> + use<K, N> {
    let mut stack = vec![Pending { sides, level: 1, has_one_key: false }];
    let task = task.clone();
    std::iter::from_fn(move || {
        loop {
            let pending = stack.pop()?;
            let bytes = pending.sides.iter().map(Run::bytes).min().unwrap_or(0);
            if bytes <= task.working_bytes {
                return Some(Ok(Slice::Small(pending.sides)));
            }
            if pending.has_one_key {
                return Some(Ok(Slice::HotKey(pending.sides)));
            }
            let fan_out = (2 * bytes).div_ceil(task.working_bytes).min(FAN_OUT_MAX);
            match split::<K, N>(pending, fan_out as usize, &task) {
                Ok(slices) => stack.extend(slices),
                Err(error) => return Some(Err(error)),
            }
        }
    })
}

/// Returns `fan_out` slices by hash, and a last one for the first key.
fn split<K: Key, const N: usize>(whole: Pending<N>, fan_out: usize, task: &TaskContext) -> Result<Vec<Pending<N>>> {
    let level = whole.level;
    let empty =
        |at| Pending { sides: std::array::from_fn(|_| Run::default()), level: level + 1, has_one_key: at == fan_out };
    let mut slices: Vec<Pending<N>> = (0..=fan_out).map(empty).collect();
    let first_key = RunReader::new(whole.sides[0].clone()).next(decode_prefix::<K>)?;
    // With a file for each split, disk space is freed as the slices are consumed.
    let store = task.peer.new_store();
    for (side, run) in whole.sides.into_iter().enumerate() {
        let mut buckets = Buckets::new(&store, slices.len());
        let mut copy = |record: &[u8]| {
            let key: K = decode_prefix(record)?;
            let is_first = first_key.as_ref() == Some(&key);
            buckets.push_record(if is_first { fan_out } else { bucket_of(&key, level, fan_out) }, record)
        };
        let mut reader = RunReader::new(run);
        while reader.next(&mut copy)?.is_some() {
            task.check()?;
        }
        for (slice, run) in slices.iter_mut().zip(buckets.finish()?.0) {
            slice.sides[side] = run;
        }
    }
    Ok(slices)
}
