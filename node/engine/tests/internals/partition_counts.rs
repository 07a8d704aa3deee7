//! The number of partitions of a shuffle.

use shoal_engine::internals::shuffle_partitions;

#[test]
fn partitions_grow_with_the_data_into_the_thousands() {
    let partitions = [1 << 20, 5 << 20, 400 << 20, 100 << 30, 10 << 40].map(|it| shuffle_partitions(it, 64 << 20));
    assert_eq!(partitions, [1, 4, 8, 1600, 4096]);
}
