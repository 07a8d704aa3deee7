//! Moves rows to other partitions.

use crate::pipeline::graph::Partitioning;
use crate::pipeline::shuffle::{Buckets, Input, Side};
use crate::{Dataset, Key, Rows, Value};

/// Each task keeps a buffer for each partition.
const PARTITIONS_MAX: u32 = 4_096;

impl<T: Value> Dataset<T> {
    /// Distributes the rows over `count` partitions, round-robin. Only a count of 1 keeps their order.
    ///
    /// Use it before costly work on the rows of few partitions, such as those of one compressed file.
    ///
    /// # Panics
    /// Unless `count` is between 1 and 4,096. The panic fails the job.
    #[track_caller]
    pub fn repartition(self, count: u32) -> Self {
        assert!((1..=PARTITIONS_MAX).contains(&count), "a shuffle has 1 to {PARTITIONS_MAX} partitions, not {count}");
        let stages = self.into_stages(move |rows, task| {
            let mut buckets = Buckets::of_task(task);
            // Reversing the bits spaces the tasks' first buckets evenly, whatever the number of tasks.
            let first = (u64::from(task.id.partition.reverse_bits()) * u64::from(count)) >> u32::BITS;
            for (row, bucket) in rows.zip((0..count as usize).cycle().skip(first as usize)) {
                buckets.push(bucket, &row)?;
            }
            buckets.finish()
        });
        let partitioning = Partitioning::Exactly(count);
        Self::shuffled("repartition", [stages], partitioning, |task| Ok(Rows::of_run(task, task.take_input())))
    }
}

impl<K: Key, V: Value> Dataset<(K, V)> {
    /// Moves all pairs of each key into one partition, where they keep their order.
    ///
    /// Use it last in a pipeline that you cache. Later jobs then join, group and reduce the cached pairs without
    /// shuffling them. The results of joins, `reduce_by_key` and `group_by_key` are already partitioned in this way,
    /// and `filter` and `map_values` preserve that.
    #[track_caller]
    pub fn partition_by_key(self) -> Self {
        let (side, stages) = Side::new(self);
        Self::shuffled("partition_by_key", [stages], Partitioning::ByKey, move |task| {
            let [input] = Input::take(task)?;
            side.read(input, task)
        })
    }
}
