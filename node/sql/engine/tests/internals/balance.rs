//! How the buckets of a stage are divided among its tasks.

use proptest::prelude::*;
use shoal_engine::internals::{InputSizes, divide, place};
use shoal_exec::exchange::{InputPortion, ProducerSlice};

fn join(build: &[u64], probe: &[u64], producers: usize) -> [InputSizes; 2] {
    [(0, 1, build), (1, producers, probe)].map(|(input, slices_max, sizes)| InputSizes {
        input,
        slices_max,
        buckets: sizes.to_vec(),
    })
}

/// Returns each portion's first bucket, its number of buckets, and the number of tasks that share them.
fn shape(portions: &[InputPortion]) -> Vec<(u32, usize, usize)> {
    let shape = |it: &InputPortion| (it.buckets.start, it.buckets.len(), it.slice.map_or(1, |slice| slice.count));
    portions.iter().map(shape).collect()
}

#[test]
fn a_hot_bucket_is_split_among_the_tasks_that_small_ones_free() {
    let portions = divide(&join(&[1; 4], &[4, 69, 9, 14], 8), 4, 0);
    assert_eq!(shape(&portions), [(1, 1, 2), (1, 1, 2), (2, 2, 1), (0, 1, 1)]);
}

#[test]
fn even_buckets_keep_their_tasks_and_tiny_ones_share_one() {
    let sizes = join(&[10; 4], &[100, 103, 98, 101], 8);
    assert_eq!(shape(&divide(&sizes, 4, 0)), [(1, 1, 1), (3, 1, 1), (0, 1, 1), (2, 1, 1)]);
    assert_eq!(shape(&divide(&sizes, 4, 1000)), [(0, 4, 1)]);
    assert_eq!(shape(&divide(&join(&[0; 4096], &[0; 4096], 8), 4096, 0)), [(0, 2048, 1), (2048, 2048, 1)]);
}

/// Divides and places sizes that are given in MiB.
fn placed(build: &[u64], probe: &[u64], producers: usize, task_mib_min: u64) -> Vec<InputPortion> {
    let [build, probe] = [build, probe].map(|sizes| Vec::from_iter(sizes.iter().map(|mib| mib << 20)));
    let (sizes, tasks) = (join(&build, &probe, producers), build.len());
    place(divide(&sizes, tasks, task_mib_min << 20), &sizes, tasks, task_mib_min << 20)
}

#[test]
fn the_tasks_of_a_large_stage_read_their_own_buckets_but_a_hot_one_comes_first() {
    assert_eq!(shape(&placed(&[10; 4], &[100, 103, 98, 101], 8, 0)), [(0, 1, 1), (1, 1, 1), (2, 1, 1), (3, 1, 1)]);
    assert_eq!(shape(&placed(&[1; 4], &[4, 69, 9, 14], 8, 0)), [(0, 1, 1), (1, 1, 2), (2, 2, 1), (1, 1, 2)]);
    let unsplittable = placed(&[0; 6], &[9, 9, 9, 9, 90, 9], 1, 0);
    assert_eq!(shape(&unsplittable)[0], (4, 1, 1));
}

/// The sizes of the buckets of a join's two sides, of which few are large.
fn skewed_sizes(buckets_min: usize) -> impl Strategy<Value = (Vec<u64>, Vec<u64>)> {
    let bucket = (0..3u64, prop_oneof![9 => 0..3u64, 1 => 0..900u64]);
    prop::collection::vec(bucket, buckets_min..200).prop_map(|sizes| sizes.into_iter().unzip())
}

fn started_tasks(buckets: usize, bytes: u64, task_bytes_min: u64) -> usize {
    let mut traits = shoal_types::StageTraits::default();
    traits.task_bytes_min = task_bytes_min;
    traits.tasks_with_input(buckets, bytes)
}

proptest! {
    #[test]
    fn placing_keeps_all_portions_among_the_tasks_that_a_coordinator_starts(
        (build, probe) in skewed_sizes(2),
        producers in 1..400usize,
        task_mib_min in 0..200u64,
    ) {
        let started = started_tasks(build.len(), build.iter().chain(&probe).sum::<u64>() << 20, task_mib_min << 20);
        let portions = placed(&build, &probe, producers, task_mib_min);
        for bucket in 0..build.len() as u32 {
            let readers = Vec::from_iter(portions.iter().take(started).filter(|it| it.buckets.contains(&bucket)));
            prop_assert_eq!(readers.len(), readers.first().and_then(|it| it.slice).map_or(1, |slice| slice.count));
        }
    }

    #[test]
    fn no_task_that_a_coordinator_leaves_out_has_a_portion(
        (build, probe) in skewed_sizes(16),
        producers in 1..400usize,
        task_bytes_min in 1..600u64,
    ) {
        let most = started_tasks(build.len(), build.iter().chain(&probe).sum(), task_bytes_min);
        prop_assert!(divide(&join(&build, &probe, producers), build.len(), task_bytes_min).len() <= most);
    }

    #[test]
    fn every_bucket_of_every_producer_is_read_once(
        sizes in prop::collection::vec((0..20u64, prop_oneof![0..50u64, 0..5000u64, Just(u64::MAX)]), 2..40),
        producers in 1..9usize,
        task_bytes_min in 0..200u64,
    ) {
        let (build, probe): (Vec<_>, Vec<_>) = sizes.into_iter().unzip();
        let portions = divide(&join(&build, &probe, producers), build.len(), task_bytes_min);
        prop_assert!(portions.len() <= build.len());
        for (bucket, producer) in (0..build.len() as u32).flat_map(|it| (0..producers).map(move |n| (it, n))) {
            let has_producer = |slice: ProducerSlice| slice.input == 1 && producer % slice.count == slice.index;
            let reads = |it: &&InputPortion| it.buckets.contains(&bucket) && it.slice.is_none_or(has_producer);
            prop_assert_eq!(portions.iter().filter(reads).count(), 1);
        }
    }
}
