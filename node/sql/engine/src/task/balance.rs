//! Divides the input of a stage among its tasks by the sizes that the producers really gave.
//!
//! Every peer computes the same portions from the same sizes. Small buckets go to one task. That frees tasks, which
//! share a large bucket: each takes some producers of one input, and all of the other inputs.
//!
//! ```text
//! bucket    0    1    2    3          task    0          1          2          3
//! size      5   70   10   15          reads   half of 1  half of 1  2 and 3    0
//! ```
//!
//! In a large stage a portion goes to the task of its first bucket, whose peer has prefetched that.

use std::cmp::Reverse;
use std::collections::BTreeSet;
use std::sync::Arc;

use datafusion::common::Result as DfResult;
use futures::future::try_join_all;
use shoal_exec::exchange::{BUCKETS_AT_ONCE_MAX, InputPortion, ProducerSlice, TaskInputs, bucket_sizes};

use crate::planner::stages::balancing::own_buckets_bytes_min;
use crate::planner::{BalancedInput, Balancing};

/// The sizes of one input.
pub struct InputSizes {
    pub input: usize,
    /// The most tasks that may share one of its buckets.
    pub slices_max: usize,
    pub buckets: Vec<u64>,
}

/// Asks the producers for their sizes, and returns the portions of the tasks that are needed.
pub(super) async fn portions(
    balancing: &Balancing,
    inputs: &Arc<TaskInputs>,
    tasks: usize,
) -> DfResult<Vec<InputPortion>> {
    let sizes = balancing.inputs.iter().map(|input| sizes_of(*input, inputs, tasks));
    let sizes = try_join_all(sizes).await?;
    let portions = divide(&sizes, tasks, balancing.task_bytes_min);
    let slices = portions.iter().filter(|portion| portion.slice.is_some()).count();
    tracing::debug!(planned = tasks, needed = portions.len(), slices, "the tasks of a stage are balanced");
    Ok(place(portions, &sizes, tasks, balancing.task_bytes_min))
}

/// Gives the portions of a large input to the tasks of their buckets, or to later ones. Hot ones still start first.
pub fn place(portions: Vec<InputPortion>, sizes: &[InputSizes], tasks: usize, bytes_min: u64) -> Vec<InputPortion> {
    let total = sum(sizes.iter().flat_map(|input| &input.buckets).copied());
    if total <= bytes_min || total < own_buckets_bytes_min(tasks, bytes_min) {
        return portions;
    }
    let bytes_of = |portion: &InputPortion| {
        let buckets = portion.buckets.start as usize..portion.buckets.end as usize;
        let bytes = sum(sizes.iter().flat_map(|input| &input.buckets[buckets.clone()]).copied());
        bytes / portion.slice.map_or(1, |slice| slice.count as u64)
    };
    let usual = portions.get(portions.len() / 2).map_or(0, bytes_of);
    let is_hot = |it: &&InputPortion| it.buckets.len() == 1 && it.slice.is_none() && bytes_of(it) / 5 > usual / 4;
    let hot = portions.iter().take_while(is_hot).count();
    let (mut placed, mut free) = (vec![InputPortion::default(); tasks], BTreeSet::from_iter(0..tasks));
    let mut displaced = Vec::new();
    for (rank, portion) in portions.into_iter().enumerate() {
        match free.take(&if rank < hot { rank } else { portion.buckets.start as usize }) {
            Some(task) => placed[task] = portion,
            None => displaced.push(portion),
        }
    }
    for portion in displaced {
        if let Some(task) = free.range(portion.buckets.start as usize..).next().or(free.last()).copied() {
            free.remove(&task);
            placed[task] = portion;
        }
    }
    placed
}

async fn sizes_of(balanced: BalancedInput, inputs: &Arc<TaskInputs>, tasks: usize) -> DfResult<InputSizes> {
    let BalancedInput { input, is_splittable } = balanced;
    let slices_max = if is_splittable { inputs.producers(input)?.len() } else { 1 };
    Ok(InputSizes { input, slices_max, buckets: bucket_sizes(inputs, input, tasks).await? })
}

/// Returns at most `tasks` portions that are as small as possible. The largest come first, so that they start first.
pub fn divide(sizes: &[InputSizes], tasks: usize, task_bytes_min: u64) -> Vec<InputPortion> {
    let total = sum(sizes.iter().flat_map(|input| &input.buckets).copied());
    // With a limit of `total` no bucket is split, so there are enough tasks.
    let (mut low, mut high) = (total.div_ceil(tasks as u64).max(task_bytes_min).max(1), total);
    high = high.max(low);
    while low < high {
        let limit = low + (high - low) / 2;
        if portions_within(sizes, tasks, limit).len() <= tasks { high = limit } else { low = limit + 1 }
    }
    let mut portions = portions_within(sizes, tasks, high);
    portions.sort_by_key(|(bytes, _)| Reverse(*bytes));
    portions.into_iter().map(|(_, portion)| portion).collect()
}

/// Returns portions of about `limit` bytes, each with its size.
fn portions_within(sizes: &[InputSizes], buckets: usize, limit: u64) -> Vec<(u64, InputPortion)> {
    let mut portions: Vec<(u64, InputPortion)> = Vec::new();
    for (at, bucket) in (0..buckets).zip(0u32..) {
        let bytes = sum(sizes.iter().map(|input| input.buckets[at]));
        let portion = |slice| InputPortion { buckets: bucket..bucket + 1, slice };
        if let Some((input, count)) = slices_of(sizes, at, bytes, limit) {
            let slice = |index| (bytes / count as u64, portion(Some(ProducerSlice { input, index, count })));
            portions.extend((0..count).map(slice));
        } else if let Some((filled, last)) = portions.last_mut()
            && last.slice.is_none()
            && filled.saturating_add(bytes) <= limit
            && bucket - last.buckets.start < BUCKETS_AT_ONCE_MAX
        {
            *filled += bytes;
            last.buckets.end += 1;
        } else {
            portions.push((bytes, portion(None)));
        }
    }
    portions
}

/// Returns the input by which a bucket of `bytes` is split, and into how many slices; `None` if that does not pay.
fn slices_of(sizes: &[InputSizes], bucket: usize, bytes: u64, limit: u64) -> Option<(usize, usize)> {
    let largest = sizes.iter().filter(|input| input.slices_max > 1).max_by_key(|input| input.buckets[bucket])?;
    let (split, repeated) = (largest.buckets[bucket], bytes - largest.buckets[bucket]);
    // Every slice repeats the other inputs. That at most doubles the work.
    let count = split.div_ceil(limit).min(split / repeated.max(1)).min(largest.slices_max as u64);
    (count > 1 && bytes > limit.saturating_add(limit / 2)).then_some((largest.input, count as usize))
}

fn sum(sizes: impl Iterator<Item = u64>) -> u64 {
    sizes.fold(0, u64::saturating_add)
}
