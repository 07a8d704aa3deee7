//! Each step as operators of a `Dataset`.

use std::collections::HashSet;
use std::future::poll_fn;
use std::task::Poll;

use shoal_mesh::{Dataset, Error, Sources};

use super::step::Operator::*;
use super::step::{Name, Row, Step};

pub(super) fn apply(step: Step, from: &Sources, earlier: &[Dataset<Row>]) -> Dataset<Row> {
    let left = || earlier[step.left].clone();
    let right = || earlier[step.right].clone();
    let descending = move |a: &Row, b: &Row| step.sort_key(b).cmp(&step.sort_key(a));
    let unnamed = |value| (Name::default(), value);
    match step.operator {
        Empty => from.values(Vec::new()),
        Values => from.partitions(step.partitions()).values(step.source_rows(0)),
        // The planner underestimates these rows, so their shuffles exceed the operators' memory.
        Uniform | Skewed => {
            let numbers = from.partitions(step.partitions()).range(0..step.partitions().into());
            numbers.flat_map(move |partition| step.source_rows(partition))
        }
        Map => left().map(move |row| step.rekey(row)),
        TryMap => left().try_map(move |row| Ok::<_, Error>(step.rekey(row))),
        MapValues => left().map_values(move |value| step.scramble(value)),
        Filter => left().filter(move |row| step.keeps(row)),
        FilterMap => left().filter_map(move |row| step.expand(row).pop()),
        FlatMap => left().flat_map(move |row| step.expand(row)),
        FlatMapSet => left().flat_map(move |row| HashSet::<Row>::from_iter(step.expand(row))),
        TryFlatMap => left().try_flat_map(move |row| Ok::<_, Error>(step.expand(row))),
        MapPartitions => left().map_partitions(move |rows| rows.flat_map(move |row| step.expand(row))),
        Fold => left().fold(|| 0, |sum, row| row.1.wrapping_add(sum)).reduce(u64::wrapping_add).map(unnamed),
        Reduce => left().reduce(move |a, b| step.combine_rows(a, b)),
        Count => left().count().map(unnamed),
        Take if step.is_ordered => left().take(step.count()),
        Take => left().sort().take(step.count()),
        FindFirst if step.is_ordered => left().find_first(move |row| !step.keeps(row)),
        FindFirst => left().sort().find_first(move |row| !step.keeps(row)),
        MapAsync => left().map_async(1 + step.count() % 9, async move |row| {
            yield_times(row.1 % 3).await;
            step.rekey(row)
        }),
        // Two samples with one seed are the same rows, so what one lacks restores the input.
        Sample => {
            let numbered = left().zip_with_index().map(|(row, index)| (index, row));
            let sample = || numbered.clone().sample(0.4, step.salt);
            numbered.clone().anti_join(sample()).union(sample()).map(|(_, row)| row)
        }
        Shared => left().shared(),
        ZipWithIndex if step.is_ordered => left().zip_with_index().map(|((name, _), index)| (name, index)),
        ZipWithIndex => left().zip_with_index().map(move |(_, index)| unnamed(index)),
        FoldByKey => {
            let append = |earlier: Vec<u64>, later: Vec<u64>| [earlier, later].concat();
            let values = left().fold_by_key(Vec::new, move |values, value| append(values, vec![value]), append);
            values.map_values(move |values| step.combine_all(values))
        }
        GroupSorted => left()
            .group_sorted_by_key(move |value| if step.is_ordered { value % 5 } else { *value })
            .map_values(move |values| step.digest(values)),
        Cogroup => left().cogroup(right()).map_values(move |(left, right)| {
            step.pair(left.reduce(|a, b| step.combine(a, b)), right.reduce(u64::wrapping_add))
        }),
        SemiJoin => left().semi_join(right()),
        AntiJoin => left().anti_join(right()),
        Union => left().union(right()),
        Repartition => left().repartition(step.partitions()),
        PartitionByKey => left().partition_by_key(),
        Distinct => left().map_values(|value| value % 3).distinct(),
        Sort => left().sort(),
        SortBy => left().sort_by(descending),
        SortByKey => left().sort_by_key(move |row| step.sort_key(row)),
        TopK => left().top_k(step.count()),
        TopKBy => left().top_k_by(step.count(), descending),
        TopKByKey => left().top_k_by_key(step.count(), move |row| step.sort_key(row)),
        ReduceByKey => left().reduce_by_key(move |a, b| step.combine(a, b)),
        GroupByKey => left().group_by_key().map_values(move |values| step.combine_all(values)),
        MapGroups => left().map_groups(move |name, values| (name, step.combine_all(values))),
        Join => left().join(right()).map_values(move |(a, b)| step.pair(a, b)),
        LeftJoin => left().left_join(right()).map_values(move |(a, b)| step.pair(a, b)),
        RightJoin => left().right_join(right()).map_values(move |(a, b)| step.pair(a, b)),
        FullJoin => left().full_join(right()).map_values(move |(a, b)| step.pair(a, b)),
    }
}

async fn yield_times(mut times: u64) {
    poll_fn(|context| {
        let Some(fewer) = times.checked_sub(1) else { return Poll::Ready(()) };
        times = fewer;
        context.waker().wake_by_ref();
        Poll::Pending
    })
    .await;
}
