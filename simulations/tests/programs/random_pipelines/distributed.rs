//! Each step as operators of a `Dataset`.

use std::collections::HashSet;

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
