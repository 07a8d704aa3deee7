//! Finds the build rows that pass the comparisons of a join, among all rows or among those of one key.
//!
//! The rows are sorted by one compared column, so those that pass its comparison are a prefix. A tree of maxima over a
//! second column skips the parts of that prefix which fail the second comparison. A probe row takes logarithmic time
//! for each of its matches, however long the intervals are.
//!
//! ```text
//! lo <= x AND hi >= x      sorted by lo:   [1, 3]  [2, 90]  [5, 6]  [7, 9] │ [12, 14]
//! x = 8                                             match            match
//! ```

use arrow::array::{Array, ArrayRef, AsArray};
use arrow::buffer::NullBuffer;
use arrow::compute::cast;
use arrow::datatypes::{DataType, Float64Type, Int64Type, UInt64Type};
use arrow::row::{RowConverter, Rows, SortField};
use datafusion::common::{JoinSide, Result as DfResult};

use super::key_index::FoundKeys;
use super::row_pairs::RowPairs;

/// A node of the tree covers so many nodes of the level below, as a power of two.
const FAN_OUT_BITS: usize = 4;

/// Compares one key of the build side with the probe key at the same position.
#[derive(Debug, Clone, Copy)]
pub(super) struct Comparison {
    pub key: usize,
    /// Whether the build key must be the lesser one.
    pub is_less: bool,
    pub is_strict: bool,
    /// The side whose NULL passes. Some other pairs may then be found too.
    pub passes_null: Option<JoinSide>,
}

/// The indexes of a build side. A pair matches if it passes both comparisons of any alternative.
#[derive(Debug)]
pub(super) struct SearchIndex {
    rankings: Vec<Ranking>,
    alternatives: Vec<SortedRows>,
    /// Whether the matches of a row must come in the order of the build side.
    keeps_order: bool,
}

/// The start of each group among some rows, and then their end; and those rows.
pub(super) type Groups<'a> = (&'a [u32], &'a [u32]);

/// The matches of one batch of the probe side.
pub(super) struct Search<'a> {
    index: &'a SearchIndex,
    keys: Vec<Ranks>,
    matches_max: usize,
    /// The probe rows, each with its group, and the next of them.
    found: FoundKeys,
    next: usize,
    /// The matches of the latest row that have not been returned.
    pending: Vec<u32>,
}

/// Maps values to integers of the same order.
#[derive(Debug)]
enum Ranking {
    Bits,
    /// By their position among the distinct values of the build side, which `sorted` lists.
    Positions {
        converter: RowConverter,
        values: Rows,
        sorted: Vec<u32>,
    },
}

#[derive(Debug)]
struct Ranks {
    values: Vec<i64>,
    nulls: Option<NullBuffer>,
}

/// The build rows that can pass, group by group. Ranks are inverted as needed, so that the first must be at most a
/// limit, and the second at least one.
#[derive(Debug)]
struct SortedRows {
    comparisons: [Comparison; 2],
    starts: Vec<usize>,
    rows: Vec<u32>,
    firsts: Vec<i64>,
    /// The second ranks, and then the levels of their maxima.
    tree: Vec<Vec<i64>>,
    /// The greatest second rank in its group up to each row.
    running_max: Vec<i64>,
}

/// Whether a join can search keys of this type.
pub(super) fn is_searchable(of: &DataType) -> bool {
    let is_time = of.is_temporal() && !matches!(of, DataType::Interval(_));
    is_time || of.is_numeric() || of.is_string()
}

impl SearchIndex {
    /// Without `groups`, all rows are in group 0.
    pub(super) fn new(
        keys: &[ArrayRef],
        alternatives: &[[Comparison; 2]],
        groups: Option<Groups<'_>>,
    ) -> DfResult<Self> {
        let rankings = keys.iter().map(Ranking::new).collect::<DfResult<Vec<_>>>()?;
        let ranks = rank_all(&rankings, keys)?;
        let all = Vec::from_iter(0..if groups.is_some() { 0 } else { keys[0].len() as u32 });
        let (keeps_order, bounds) = (groups.is_some() || alternatives.len() > 1, [0, all.len() as u32]);
        let sort = |both: &[Comparison; 2]| SortedRows::new(*both, &ranks, groups.unwrap_or((&bounds, &all)));
        Ok(Self { rankings, alternatives: alternatives.iter().map(sort).collect(), keeps_order })
    }

    /// Begins to search for the found rows. Each gets all its matches, or at least `matches_max`.
    pub(super) fn search(&self, keys: &[ArrayRef], found: FoundKeys, matches_max: usize) -> DfResult<Search<'_>> {
        Ok(Search { index: self, keys: rank_all(&self.rankings, keys)?, matches_max, found, next: 0, pending: vec![] })
    }
}

impl Search<'_> {
    pub(super) fn has_ended(&self) -> bool {
        self.next == self.found.rows.len() && self.pending.is_empty()
    }

    /// Lists the next pairs, in the order of the probe side.
    pub(super) fn next_pairs(&mut self, count_max: usize) -> RowPairs {
        let mut pairs = RowPairs::default();
        while pairs.build.len() < count_max && !self.has_ended() {
            if self.pending.is_empty() {
                self.search_next_row();
            }
            let kept = self.pending.len().saturating_sub(count_max - pairs.build.len());
            pairs.build.extend(self.pending.drain(kept..).rev());
            pairs.probe.resize(pairs.build.len(), self.found.rows[self.next - 1]);
        }
        pairs
    }

    fn search_next_row(&mut self) {
        let probe = (self.found.rows[self.next] as usize, self.found.numbers[self.next] as usize);
        for alternative in &self.index.alternatives {
            alternative.find(&self.keys, probe, self.matches_max, &mut self.pending);
        }
        if self.index.keeps_order {
            self.pending.sort_unstable_by(|one, other| other.cmp(one));
            self.pending.dedup();
        }
        self.next += 1;
    }
}

impl Comparison {
    /// The rank of a build row, which passes if that is at most the limit.
    #[inline]
    fn rank(self, keys: &[Ranks], row: usize) -> Option<i64> {
        let of_null = || self.passes_null.map(|side| if side == JoinSide::Left { i64::MIN } else { i64::MAX });
        keys[self.key].get(row, !self.is_less).or_else(of_null)
    }

    /// The limit that a probe row sets.
    #[inline]
    fn limit(self, keys: &[Ranks], row: usize) -> Option<i64> {
        match keys[self.key].get(row, !self.is_less) {
            None if self.passes_null == Some(JoinSide::Right) => Some(i64::MAX),
            rank => {
                rank.and_then(|rank| rank.checked_sub(self.is_strict.into())).or(self.passes_null.and(Some(i64::MIN)))
            }
        }
    }
}

impl SortedRows {
    fn new(comparisons: [Comparison; 2], keys: &[Ranks], (bounds, grouped): Groups<'_>) -> Self {
        let [first, second] = comparisons;
        let entry = |row: &u32| Some((first.rank(keys, *row as usize)?, *row, !second.rank(keys, *row as usize)?));
        let (mut entries, mut starts, mut running_max) = (Vec::new(), vec![0], Vec::new());
        for [start, end] in bounds.array_windows() {
            let known = entries.len();
            entries.extend(grouped[*start as usize..*end as usize].iter().filter_map(entry));
            entries[known..].sort_unstable();
            running_max.extend(entries[known..].iter().scan(i64::MIN, |max, (.., rank)| {
                *max = (*max).max(*rank);
                Some(*max)
            }));
            starts.push(entries.len());
        }
        let (firsts, rows, seconds): (Vec<_>, Vec<_>, Vec<_>) = entries.into_iter().collect();
        let maxima = |level: &Vec<i64>| {
            let nodes =
                level.as_chunks::<{ 1 << FAN_OUT_BITS }>().0.iter().filter_map(|node| node.iter().max().copied());
            Some(nodes.collect::<Vec<_>>()).filter(|nodes| !nodes.is_empty())
        };
        Self {
            comparisons,
            starts,
            rows,
            firsts,
            tree: std::iter::successors(Some(seconds), maxima).collect(),
            running_max,
        }
    }

    /// Appends the matches of a probe row in a group, last first. Returns the number of steps, if it has searched.
    fn find(
        &self,
        keys: &[Ranks],
        (row, group): (usize, usize),
        matches_max: usize,
        found: &mut Vec<u32>,
    ) -> Option<usize> {
        let [first, second] = self.comparisons;
        let (most, least) = (first.limit(keys, row)?, !second.limit(keys, row)?);
        let (seconds, start) = (&self.tree[0][..], self.starts[group]);
        let mut end = start + self.firsts[start..self.starts[group + 1]].partition_point(|rank| *rank <= most);
        let mut steps = 0;
        while end > start && self.running_max[end - 1] >= least && found.len() < matches_max {
            steps += 1;
            if seconds[end - 1] >= least {
                found.push(self.rows[end - 1]);
                end -= 1;
                continue;
            }
            // Skips the largest node that ends here and has no match.
            let levels = 1..=end.trailing_zeros() as usize / FAN_OUT_BITS;
            let is_empty = |level: &usize| self.tree[*level][(end >> (level * FAN_OUT_BITS)) - 1] < least;
            end -= 1 << (levels.take_while(is_empty).count() * FAN_OUT_BITS);
        }
        Some(steps)
    }
}

impl Ranking {
    fn new(build: &ArrayRef) -> DfResult<Self> {
        if !build.data_type().is_string() && !build.data_type().is_decimal() {
            return Ok(Self::Bits);
        }
        let converter = RowConverter::new(vec![SortField::new(build.data_type().clone())])?;
        let values = converter.convert_columns(std::slice::from_ref(build))?;
        let mut sorted: Vec<u32> = (0..build.len() as u32).collect();
        sorted.sort_unstable_by_key(|row| values.row(*row as usize));
        sorted.dedup_by_key(|row| values.row(*row as usize));
        Ok(Self::Positions { converter, values, sorted })
    }

    fn rank(&self, keys: &ArrayRef) -> DfResult<Ranks> {
        let values = match (self, keys.data_type()) {
            (Self::Positions { converter, values, sorted }, _) => {
                // A value between two of the build side gets an even rank.
                let rank = |key| match sorted.binary_search_by_key(&key, |row| values.row(*row as usize)) {
                    Ok(position) => 2 * position as i64 + 1,
                    Err(position) => 2 * position as i64,
                };
                converter.convert_columns(std::slice::from_ref(keys))?.iter().map(rank).collect()
            }
            (Self::Bits, DataType::UInt64) => {
                keys.as_primitive::<UInt64Type>().values().iter().map(|key| key.cast_signed() ^ i64::MIN).collect()
            }
            (Self::Bits, of) if of.is_floating() => {
                let floats = cast(keys, &DataType::Float64)?;
                floats.as_primitive::<Float64Type>().values().iter().copied().map(rank_of_float).collect()
            }
            (Self::Bits, _) => cast(keys, &DataType::Int64)?.as_primitive::<Int64Type>().values().to_vec(),
        };
        Ok(Ranks { values, nulls: keys.logical_nulls() })
    }
}

impl Ranks {
    #[inline]
    fn get(&self, row: usize, is_inverted: bool) -> Option<i64> {
        self.nulls.as_ref().is_none_or(|nulls| nulls.is_valid(row)).then(|| self.values[row] ^ -i64::from(is_inverted))
    }
}

fn rank_all(rankings: &[Ranking], keys: &[ArrayRef]) -> DfResult<Vec<Ranks>> {
    rankings.iter().zip(keys).map(|(ranking, keys)| ranking.rank(keys)).collect()
}

/// As in SQL, both zeros are equal, and NaN is greater than every number.
fn rank_of_float(value: f64) -> i64 {
    match value.abs().to_bits().cast_signed() {
        _ if value.is_nan() => i64::MAX,
        magnitude if value < 0.0 => -magnitude,
        magnitude => magnitude,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn one_long_interval_among_many_short_ones_costs_few_steps() {
        const ROWS: i64 = 100_000;
        let ranks = |values| Ranks { values, nulls: None };
        let ends = (0..ROWS).map(|start| if start == 1 { ROWS } else { start }).collect();
        let comparisons = [0, 1].map(|key| Comparison { key, is_less: key == 0, is_strict: false, passes_null: None });
        let all = Vec::from_iter(0..ROWS as u32);
        let index = SortedRows::new(comparisons, &[ranks((0..ROWS).collect()), ranks(ends)], (&[0, ROWS as u32], &all));
        for point in (2..ROWS).step_by(997) {
            let mut found = Vec::new();
            let steps = index.find(&[ranks(vec![point]), ranks(vec![point])], (0, 0), usize::MAX, &mut found);
            assert_eq!(found, [point as u32, 1]);
            assert!(steps < Some(130), "{steps:?} steps for {point}");
        }
    }
}
