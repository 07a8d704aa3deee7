//! The number of partitions of a shuffle.

use shoal_engine::internals::{query_partitions, shuffle_partitions};

#[test]
fn partitions_grow_with_the_data_into_the_thousands() {
    let partitions = [1 << 20, 5 << 20, 400 << 20, 100 << 30, 10 << 40].map(|it| shuffle_partitions(it, 64 << 20));
    assert_eq!(partitions, [1, 4, 8, 1600, 4096]);
}

#[test]
fn some_hundred_megabytes_give_work_to_many_cores() {
    let partitions = [1, 100, 200, 300, 2048].map(|megabytes: u64| query_partitions(megabytes << 20, 64 << 20));
    assert_eq!(partitions, [1, 4, 12, 16, 32]);
}
