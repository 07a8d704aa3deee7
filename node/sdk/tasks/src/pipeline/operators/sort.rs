//! A total sort by range partitioning.
//!
//! ```text
//!   input ─▶ sample ─▶ splitters
//!                          │ broadcast
//!   input ─────────▶ partition by range ══▶ sort each partition
//! ```

use std::cmp::Ordering;
use std::rc::Rc;
use std::sync::Arc;

use shoal_types::Result;

use super::external_sort::sort_run;
use crate::compute::Finished;
use crate::encoding::{decode_prefix, encode};
use crate::pipeline::context::TaskContext;
use crate::pipeline::graph::{Partitioning, StageRole};
use crate::pipeline::shuffle::Buckets;
use crate::run::RunReader;
use crate::{Dataset, Rows, Value};

/// A task's sample is halved when it exceeds either limit.
const SAMPLE_ROWS_MAX: usize = 256;
const SAMPLE_BYTES_MAX: usize = 256 << 10;

/// The splitters divide the sample into at most this many quantiles, and into fewer if the rows are large.
const QUANTILES_MAX: u64 = 1_024;
const SPLITTERS_BYTES_MAX: u64 = 4 << 20;

/// A sampled row, after the number of rows that it stands for.
type Sampled<T> = (u64, T);

impl<T: Value> Dataset<T> {
    /// Sorts all rows in ascending order. The sort is stable, and the rows may exceed memory.
    ///
    /// The operators since the last shuffle run twice for a large input: first to sample it, and then to partition
    /// it. If they are costly, call [`Dataset::shared`] before sorting.
    #[track_caller]
    pub fn sort(self) -> Self
    where
        T: Ord,
    {
        self.sort_by(T::cmp)
    }

    /// Like [`Dataset::sort`], by a key of each row. The key is computed for each comparison.
    #[track_caller]
    pub fn sort_by_key<K: Ord>(self, key: impl Fn(&T) -> K + Send + Sync + 'static) -> Self {
        self.sort_by(move |one, other| key(one).cmp(&key(other)))
    }

    /// Like [`Dataset::sort`], by a total order such as [`f64::total_cmp`].
    #[track_caller]
    pub fn sort_by(self, compare: impl Fn(&T, &T) -> Ordering + Send + Sync + 'static) -> Self {
        let compare = Arc::new(compare);
        let splitters = self.clone().splitters(compare.clone());
        let splitters = splitters.into_stages(|rows, task| Buckets::write_all(task, rows)).pop().map(Arc::new);
        let order = compare.clone();
        let mut stages = self.into_stages(move |rows, task| partition_by_range(rows, &*order, task));
        for stage in &mut stages {
            stage.splitters = splitters.clone();
        }
        Self::shuffled("sort", [stages], Partitioning::BySize, move |task| sort_run(task.take_input(), &compare, task))
    }

    /// Rows that divide this dataset into ranges of about the same size, in ascending order.
    #[track_caller]
    fn splitters(self, compare: Arc<impl Fn(&T, &T) -> Ordering + Send + Sync + 'static>) -> Self {
        let mut samples = self.into_stages(|rows, task| Buckets::write_all(task, sample(rows)?));
        samples.iter_mut().for_each(|stage| stage.role = StageRole::Sample);
        let by_row = Arc::new(move |one: &Sampled<T>, other: &Sampled<T>| compare(&one.1, &other.1));
        Self::shuffled("sample", [samples], Partitioning::Summary, move |task| {
            let samples = task.take_input();
            let mut reader = RunReader::new(samples.clone());
            let mut count = 0;
            let mut total_weight = 0;
            while let Some(weight) = reader.next(decode_prefix::<u64>)? {
                count += 1;
                total_weight += weight;
            }
            let quantiles = (SPLITTERS_BYTES_MAX * count / samples.bytes().max(1)).clamp(2, QUANTILES_MAX);
            let step = total_weight.div_ceil(quantiles);
            let mut passed = 0;
            Ok(Rows::new(sort_run(samples, &by_row, task)?.filter_map(move |(weight, row)| {
                passed += weight;
                (passed / step > (passed - weight) / step).then_some(row)
            })))
        })
    }
}

/// Takes rows at a fixed stride, which doubles whenever the sample is full.
fn sample<T: Value>(rows: Rows<T>) -> Result<impl Iterator<Item = Sampled<T>>> {
    let mut sample: Vec<(T, usize)> = Vec::new();
    let mut stride = 1_u64;
    for (position, row) in (0_u64..).zip(rows) {
        if position.trailing_zeros() < stride.trailing_zeros() {
            continue;
        }
        let mut record = Vec::new();
        encode(&row, &mut record)?;
        sample.push((row, record.len()));
        let bytes: usize = sample.iter().map(|(_, bytes)| bytes).sum();
        if sample.len() > SAMPLE_ROWS_MAX || (sample.len() > 1 && bytes > SAMPLE_BYTES_MAX) {
            sample = sample.into_iter().step_by(2).collect();
            stride *= 2;
        }
    }
    Ok(sample.into_iter().map(move |(row, _)| (stride, row)))
}

fn partition_by_range<T: Value>(
    rows: Rows<T>,
    compare: &impl Fn(&T, &T) -> Ordering,
    task: &Rc<TaskContext>,
) -> Result<Finished> {
    let splitters: Vec<T> = Rows::of_run(task, task.splitters.clone()).collect();
    let count = task.buckets as usize;
    let bounds: Vec<&T> = (1..count).filter_map(|bucket| splitters.get(bucket * splitters.len() / count)).collect();
    let mut buckets = Buckets::of_task(task);
    for row in rows {
        buckets.push(bounds.partition_point(|bound| compare(bound, &row).is_le()), &row)?;
    }
    buckets.finish()
}
