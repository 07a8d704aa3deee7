//! The operators of a [`Dataset`](super::dataset::Dataset).

mod external_sort;
mod group;
mod join;
mod map;
mod map_async;
mod reduce;
mod reduce_by_key;
mod repartition;
mod sample;
mod shared;
mod sort;
mod top_k;
