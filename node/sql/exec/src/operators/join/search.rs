//! Finds the build rows that pass the comparisons of a join without an equality.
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
use datafusion::common::Result as DfResult;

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
}

/// The indexes of a build side. A pair matches if it passes both comparisons of any alternative.
#[derive(Debug)]
pub(super) struct SearchIndex {
    rankings: Vec<Ranking>,
    alternatives: Vec<SortedRows>,
}

/// The matches of one batch of the probe side.
pub(super) struct Search<'a> {
    index: &'a SearchIndex,
    keys: Vec<Ranks>,
    matches_max: usize,
    next_row: usize,
    rows: usize,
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

/// The build rows without NULL in the compared keys. Ranks are inverted as needed, so that the first must be at most a
/// limit, and the second at least one.
#[derive(Debug)]
struct SortedRows {
    comparisons: [Comparison; 2],
    rows: Vec<u32>,
    firsts: Vec<i64>,
    /// The second ranks, and then the levels of their maxima.
    tree: Vec<Vec<i64>>,
    /// The greatest second rank up to each row.
    running_max: Vec<i64>,
}

/// Whether a join can search keys of this type.
pub(super) fn is_searchable(of: &DataType) -> bool {
    let is_time = of.is_temporal() && !matches!(of, DataType::Interval(_));
    is_time || of.is_numeric() || of.is_string()
}

impl SearchIndex {
    pub(super) fn new(keys: &[ArrayRef], alternatives: &[[Comparison; 2]]) -> DfResult<Self> {
        let rankings = keys.iter().map(Ranking::new).collect::<DfResult<Vec<_>>>()?;
        let ranks = rank_all(&rankings, keys)?;
        Ok(Self { rankings, alternatives: alternatives.iter().map(|both| SortedRows::new(*both, &ranks)).collect() })
    }

    /// Begins to search for the rows with these keys. Each gets all its matches, or at least `matches_max`.
    pub(super) fn search(&self, keys: &[ArrayRef], matches_max: usize) -> DfResult<Search<'_>> {
        let rows = keys.first().map_or(0, |key| key.len());
        Ok(Search {
            index: self,
            keys: rank_all(&self.rankings, keys)?,
            matches_max,
            next_row: 0,
            rows,
            pending: vec![],
        })
    }
}

impl Search<'_> {
    pub(super) fn has_ended(&self) -> bool {
        self.next_row == self.rows && self.pending.is_empty()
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
            pairs.probe.resize(pairs.build.len(), self.next_row as u32 - 1);
        }
        pairs
    }

    fn search_next_row(&mut self) {
        for alternative in &self.index.alternatives {
            alternative.find(&self.keys, self.next_row, self.matches_max, &mut self.pending);
        }
        if self.index.alternatives.len() > 1 {
            self.pending.sort_unstable_by(|one, other| other.cmp(one));
            self.pending.dedup();
        }
        self.next_row += 1;
    }
}

impl SortedRows {
    fn new(comparisons: [Comparison; 2], keys: &[Ranks]) -> Self {
        let [first, second] = comparisons;
        let entry = |row: usize| {
            let ranks = (keys[first.key].get(row, !first.is_less)?, keys[second.key].get(row, second.is_less)?);
            Some((ranks.0, row as u32, ranks.1))
        };
        let mut entries: Vec<_> = (0..keys[first.key].values.len()).filter_map(entry).collect();
        entries.sort_unstable();
        let (firsts, rows, seconds): (Vec<_>, Vec<_>, Vec<_>) = entries.into_iter().collect();
        let greater = |max: &mut i64, rank: &i64| {
            *max = (*max).max(*rank);
            Some(*max)
        };
        let running_max = seconds.iter().scan(i64::MIN, greater).collect();
        let maxima = |level: &Vec<i64>| {
            let nodes =
                level.as_chunks::<{ 1 << FAN_OUT_BITS }>().0.iter().filter_map(|node| node.iter().max().copied());
            Some(nodes.collect::<Vec<_>>()).filter(|nodes| !nodes.is_empty())
        };
        Self { comparisons, rows, firsts, tree: std::iter::successors(Some(seconds), maxima).collect(), running_max }
    }

    /// Appends the matches of a probe row, from the last to the first. Returns the number of steps, if it has searched.
    fn find(&self, keys: &[Ranks], row: usize, matches_max: usize, found: &mut Vec<u32>) -> Option<usize> {
        let [first, second] = self.comparisons;
        let most = keys[first.key].get(row, !first.is_less)?.checked_sub(first.is_strict.into())?;
        let least = keys[second.key].get(row, second.is_less)?.checked_add(second.is_strict.into())?;
        let (seconds, mut end) = (&self.tree[0][..], self.firsts.partition_point(|rank| *rank <= most));
        let mut steps = 0;
        while end > 0 && self.running_max[end - 1] >= least && found.len() < matches_max {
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
        let comparisons = [0, 1].map(|key| Comparison { key, is_less: key == 0, is_strict: false });
        let index = SortedRows::new(comparisons, &[ranks((0..ROWS).collect()), ranks(ends)]);
        for point in (2..ROWS).step_by(997) {
            let mut found = Vec::new();
            let steps = index.find(&[ranks(vec![point]), ranks(vec![point])], 0, usize::MAX, &mut found);
            assert_eq!(found, [point as u32, 1]);
            assert!(steps < Some(130), "{steps:?} steps for {point}");
        }
    }
}
