//! Each step with plain iterators.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};

use super::step::Operator::*;
use super::step::{Name, Row, Step};

/// The expected rows of a dataset.
pub(super) struct Table {
    pub(super) rows: Vec<Row>,
    /// Whether the documentation promises their order.
    pub(super) is_ordered: bool,
}

pub(super) fn apply(step: Step, earlier: &[Table]) -> Table {
    let is_ordered = match step.operator {
        Empty | Values | Uniform | Skewed | Fold | Reduce | Count | Take | FindFirst => true,
        Sort | SortBy | SortByKey | TopK | TopKBy | TopKByKey => true,
        Map | TryMap | MapValues | Filter | FilterMap | FlatMap | TryFlatMap | MapPartitions => step.is_ordered,
        MapAsync | Shared | ZipWithIndex => step.is_ordered,
        Sample | FoldByKey | GroupSorted | Cogroup | SemiJoin | AntiJoin => false,
        Union => step.is_ordered && earlier[step.right].is_ordered,
        Repartition => step.is_ordered && step.partitions() == 1,
        PartitionByKey => false,
        FlatMapSet | Distinct | ReduceByKey | GroupByKey | MapGroups | Join | LeftJoin | RightJoin | FullJoin => false,
    };
    Table { rows: compute_rows(step, earlier), is_ordered }
}

fn compute_rows(step: Step, earlier: &[Table]) -> Vec<Row> {
    let left = || earlier[step.left].rows.iter().copied();
    let right = || earlier[step.right].rows.iter().copied();
    match step.operator {
        Empty => Vec::new(),
        Values => step.source_rows(0),
        Uniform | Skewed => (0..step.partitions()).flat_map(|partition| step.source_rows(partition.into())).collect(),
        Map | TryMap | MapAsync => left().map(|row| step.rekey(row)).collect(),
        MapValues => left().map(|(name, value)| (name, step.scramble(value))).collect(),
        Filter => left().filter(|row| step.keeps(row)).collect(),
        FilterMap => left().filter_map(|row| step.expand(row).pop()).collect(),
        FlatMap | FlatMapSet | TryFlatMap | MapPartitions => left().flat_map(|row| step.expand(row)).collect(),
        Fold => vec![(Name::default(), left().fold(0, |sum, row| row.1.wrapping_add(sum)))],
        Reduce => Vec::from_iter(left().reduce(|a, b| step.combine_rows(a, b))),
        Count => vec![(Name::default(), left().len() as u64)],
        Take if step.is_ordered => left().take(step.count()).collect(),
        Take => sorted(left(), |row| *row).take(step.count()).collect(),
        Union => left().chain(earlier[step.right].rows.clone()).collect(),
        Repartition | PartitionByKey | Sample | Shared => left().collect(),
        Distinct => Vec::from_iter(BTreeSet::from_iter(left().map(|(name, value)| (name, value % 3)))),
        Sort => sorted(left(), |row| *row).collect(),
        SortBy => sorted(left(), |row| Reverse(step.sort_key(row))).collect(),
        SortByKey => sorted(left(), |row| step.sort_key(row)).collect(),
        TopK => sorted(left(), |row| Reverse(*row)).take(step.count()).collect(),
        TopKBy => sorted(left(), |row| step.sort_key(row)).take(step.count()).collect(),
        TopKByKey => sorted(left(), |row| Reverse(step.sort_key(row))).take(step.count()).collect(),
        FindFirst if step.is_ordered => Vec::from_iter(left().find(|row| !step.keeps(row))),
        FindFirst => Vec::from_iter(left().filter(|row| !step.keeps(row)).min()),
        ZipWithIndex if step.is_ordered => left().map(|row| row.0).zip(0..).collect(),
        ZipWithIndex => left().map(|_| Name::default()).zip(0..).collect(),
        ReduceByKey | GroupByKey | MapGroups | FoldByKey => {
            groups(left()).map(|(name, values)| (name, step.combine_all(values))).collect()
        }
        GroupSorted => groups(sorted(left(), |row| if step.is_ordered { row.1 % 5 } else { row.1 }))
            .map(|(name, values)| (name, step.digest(values)))
            .collect(),
        Cogroup => {
            let lefts = Vec::from_iter(groups(left()).map(|(name, values)| (name, step.combine_all(values))));
            let sums = groups(right()).map(|(name, values)| (name, values.into_iter().fold(0, u64::wrapping_add)));
            join(Step { operator: FullJoin, ..step }, &lefts, &Vec::from_iter(sums))
        }
        SemiJoin => left().filter(|row| right().any(|other| other.0 == row.0)).collect(),
        AntiJoin => left().filter(|row| right().all(|other| other.0 != row.0)).collect(),
        Join | LeftJoin | RightJoin | FullJoin => join(step, &earlier[step.left].rows, &earlier[step.right].rows),
    }
}

fn groups(rows: impl Iterator<Item = Row>) -> impl Iterator<Item = (Name, Vec<u64>)> {
    let mut groups = BTreeMap::<Name, Vec<u64>>::new();
    rows.for_each(|(name, value)| groups.entry(name).or_default().push(value));
    groups.into_iter()
}

fn sorted<K: Ord>(rows: impl Iterator<Item = Row>, key: impl Fn(&Row) -> K) -> impl Iterator<Item = Row> {
    let mut rows: Vec<Row> = rows.collect();
    rows.sort_by_key(key);
    rows.into_iter()
}

fn join(step: Step, left: &[Row], right: &[Row]) -> Vec<Row> {
    let lacks = |side: &[Row], name: Name| side.iter().all(|row| row.0 != name);
    let mut rows = Vec::new();
    for &(name, value) in left {
        rows.extend(right.iter().filter(|row| row.0 == name).map(|row| (name, step.pair(value, row.1))));
    }
    if matches!(step.operator, LeftJoin | FullJoin) {
        rows.extend(left.iter().filter(|row| lacks(right, row.0)).map(|row| (row.0, step.pair(row.1, None))));
    }
    if matches!(step.operator, RightJoin | FullJoin) {
        rows.extend(right.iter().filter(|row| lacks(left, row.0)).map(|row| (row.0, step.pair(None, row.1))));
    }
    rows
}
