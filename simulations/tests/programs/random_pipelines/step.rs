//! The steps of a random pipeline, and the functions that both implementations pass to their operators.

use std::cmp::Ordering;
use std::hash::{Hash, Hasher};

use serde::{Deserialize, Serialize};
use shoal_sim::Random;

pub(super) type Row = (Name, u64);

/// A key whose second field is serialized but not compared, like the case of a case-insensitive name.
#[derive(Debug, Clone, Copy, Default, Eq, Serialize, Deserialize)]
pub(super) struct Name(u64, u64);

#[derive(Debug, Clone, Copy, Serialize, Deserialize)]
pub(super) struct Step {
    pub(super) operator: Operator,
    /// The numbers of the steps that it reads.
    pub(super) left: usize,
    pub(super) right: usize,
    /// Whether the order of the left input is specified. If so, the step's functions are sensitive to it.
    pub(super) is_ordered: bool,
    pub(super) salt: u64,
}

macro_rules! operators {
    ($($list:ident: $($name:ident),+;)+) => {
        #[derive(Debug, Clone, Copy, PartialEq, Serialize, Deserialize)]
        pub(super) enum Operator { $($($name,)+)+ }

        $(pub(super) const $list: [Operator; [$(Operator::$name),+].len()] = [$(Operator::$name),+];)+
    };
}

operators! {
    SOURCES: Empty, Values, Uniform, Skewed;
    OPERATORS: Map, TryMap, MapValues, Filter, FilterMap, FlatMap, FlatMapSet, TryFlatMap, MapPartitions, Fold, Reduce,
        Count, Take, Union, Repartition, Distinct, Sort, SortBy, SortByKey, TopK, TopKBy, TopKByKey, ReduceByKey,
        GroupByKey, MapGroups, Join, LeftJoin, RightJoin, FullJoin, FindFirst, MapAsync, Sample, Shared, ZipWithIndex,
        FoldByKey, GroupSorted, Cogroup, SemiJoin, AntiJoin;
    FOR_CACHING: PartitionByKey;
}

impl Step {
    pub(super) fn partitions(self) -> u32 {
        1 + (self.salt % 3) as u32
    }

    pub(super) fn count(self) -> usize {
        [0, 1, 7, 60, usize::MAX][self.salt as usize % 5]
    }

    /// One partition of a source. A quarter of the rows of a skewed one have the same key.
    pub(super) fn source_rows(self, partition: u64) -> Vec<Row> {
        let mut random = Random::of(self.salt, &[partition]);
        let row = |_| {
            let is_hot = self.operator == Operator::Skewed && random.chance(0.25);
            (Name(if is_hot { 0 } else { random.below(120) }, random.below(300)), random.next_u64())
        };
        let count = if self.operator == Operator::Values { 9 } else { 150 / self.partitions() };
        (0..count).map(row).collect()
    }

    pub(super) fn scramble(self, value: u64) -> u64 {
        Random::of(self.salt, &[value]).next_u64() >> 1
    }

    pub(super) fn rekey(self, (name, value): Row) -> Row {
        (Name(self.scramble(name.0) % 90, value % 300), self.scramble(value))
    }

    pub(super) fn keeps(self, row: &Row) -> bool {
        !self.scramble(row.1).is_multiple_of(3)
    }

    pub(super) fn expand(self, (name, value): Row) -> Vec<Row> {
        (0..self.scramble(value) % 3).map(|copy| (name, value ^ copy)).collect()
    }

    /// An associative function. On ordered rows it composes affine maps, which is not commutative.
    pub(super) fn combine(self, earlier: u64, later: u64) -> u64 {
        if !self.is_ordered {
            return earlier.wrapping_add(later);
        }
        let factor = |map: u64| (map >> 32) as u32 | 1;
        let offset = (earlier as u32).wrapping_mul(factor(later)).wrapping_add(later as u32);
        (u64::from(factor(earlier).wrapping_mul(factor(later))) << 32) | u64::from(offset)
    }

    pub(super) fn combine_rows(self, earlier: Row, later: Row) -> Row {
        (earlier.0.max(later.0), self.combine(earlier.1, later.1))
    }

    pub(super) fn combine_all(self, values: impl IntoIterator<Item = u64>) -> u64 {
        values.into_iter().reduce(|earlier, later| self.combine(earlier, later)).expect("a group is empty")
    }

    /// On ordered rows it has ties, which reveal an unstable sort.
    pub(super) fn sort_key(self, (name, value): &Row) -> Row {
        (*name, if self.is_ordered { 0 } else { *value })
    }

    /// A function of the values and their order.
    pub(super) fn digest(self, values: impl IntoIterator<Item = u64>) -> u64 {
        values.into_iter().fold(0, |digest, value| self.scramble(digest ^ value))
    }

    pub(super) fn pair(self, left: impl Into<Option<u64>>, right: impl Into<Option<u64>>) -> u64 {
        let digest = |side: Option<u64>| side.map_or(0, |value| self.scramble(value));
        digest(left.into()).rotate_left(1) ^ digest(right.into())
    }
}

impl PartialEq for Name {
    fn eq(&self, other: &Self) -> bool {
        self.0 == other.0
    }
}

impl Ord for Name {
    fn cmp(&self, other: &Self) -> Ordering {
        self.0.cmp(&other.0)
    }
}

impl PartialOrd for Name {
    fn partial_cmp(&self, other: &Self) -> Option<Ordering> {
        Some(self.cmp(other))
    }
}

impl Hash for Name {
    /// Neighbouring names collide on purpose.
    fn hash<H: Hasher>(&self, state: &mut H) {
        (self.0 / 2).hash(state);
    }
}
