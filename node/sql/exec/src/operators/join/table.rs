//! The build side of a join: its columns, and the rows of each key.

use std::sync::Arc;

use arrow::array::{ArrayRef, NullArray, RecordBatch, UInt32Array, new_empty_array};
use arrow::buffer::BooleanBuffer;
use arrow::compute::kernels::cmp::eq;
use arrow::compute::{cast, concat, take};
use datafusion::common::{
    JoinSide, JoinType, Result as DfResult, internal_datafusion_err, internal_err, resources_err,
};
use datafusion::execution::memory_pool::MemoryReservation;
use datafusion::physical_expr::PhysicalExpr;
use datafusion::physical_expr_common::utils::evaluate_expressions_to_arrays;
use futures::TryStreamExt;
use shoal_arrow::batches::BatchStream;
use shoal_arrow::kernels::{PREFETCH_ROWS, prefetch, rows_ahead};

use super::HashJoin;
use super::build_column::BuildColumn;
use super::comparisons::SearchedKeys;
use super::key_codes::KeyCoder;
use super::key_index::{FoundKeys, KeyIndex};
use super::search::{Search, SearchIndex};
use crate::exchange::{row_bytes, value_bytes, without_waste};
use crate::operators::aggregate::key_column::stored_type;

/// A hash table's overhead for each row.
const TABLE_ROW_BYTES: usize = 32;

/// Rows and the slots of their index are numbered in 32 bits.
const ROWS_MAX: usize = 1 << 31;

const SEARCHED_GROUP_ROWS_MIN: u64 = 16;

/// If two keys have one hash, all are hashed again with another seed. Even one such pair is very rare.
const SEEDS: u64 = 8;

/// Estimates the bytes of these rows in a hash table. Every peer gets the same estimate.
pub fn table_bytes(batch: &RecordBatch) -> usize {
    row_bytes(batch) + batch.num_rows() * TABLE_ROW_BYTES
}

/// The rows of a build side, indexed by their keys. It does not change, so tasks may share it.
#[derive(Debug)]
pub struct JoinTable {
    /// `None` for those that the join does not read.
    columns: Vec<Option<BuildColumn>>,
    pub(super) rows: usize,
    /// The mean size of a row in `columns`.
    pub(super) row_bytes: usize,
    keys: IndexedKeys,
    pub(super) search: Option<SearchIndex>,
    _memory: MemoryReservation,
}

#[derive(Debug)]
struct IndexedKeys {
    coder: KeyCoder,
    index: KeyIndex,
    rows: KeyRows,
    /// The key of each row, if codes are hashes.
    values: Vec<ArrayRef>,
}

/// The build rows of each key, by its number.
#[derive(Debug)]
pub(super) enum KeyRows {
    /// The row with the same number.
    Same,
    One(Vec<u32>),
    /// The `rows` from the key's start to that of the next.
    Many {
        starts: Vec<u32>,
        rows: Vec<u32>,
    },
}

impl JoinTable {
    /// Reads a build side, and holds its `memory`. Fails if that cannot grow enough.
    pub async fn build(join: &HashJoin, mut input: BatchStream, memory: MemoryReservation) -> DfResult<Self> {
        let fields = join.build_schema.fields();
        let read: Vec<usize> = (0..fields.len()).filter(|at| join.reads_build_column(*at)).collect();
        let (mut key_parts, mut parts) = (vec![Vec::new(); join.build_keys.len()], vec![Vec::new(); read.len()]);
        let mut rows = 0;
        while let Some(batch) = input.try_next().await? {
            memory.try_grow(table_bytes(&batch))?;
            rows += batch.num_rows();
            for (parts, key) in key_parts.iter_mut().zip(stored_keys(&join.build_keys, &batch)?) {
                parts.push(without_waste(key));
            }
            for (parts, at) in parts.iter_mut().zip(&read) {
                parts.push(without_waste(Arc::clone(batch.column(*at))));
            }
        }
        if rows > ROWS_MAX {
            return resources_err!("the build side of a join has more than {ROWS_MAX} rows in one task");
        }
        let mut columns = vec![None; fields.len()];
        for (parts, at) in parts.into_iter().zip(read) {
            columns[at] = Some(joined(parts)?.unwrap_or_else(|| new_empty_array(fields[at].data_type())));
        }
        let keys = key_parts.into_iter().filter_map(|parts| joined(parts).transpose()).collect::<DfResult<_>>()?;
        let keys = IndexedKeys::new(keys)?;
        let row_bytes = columns.iter().flatten().map(|column| value_bytes(column)).sum::<usize>() / rows.max(1);
        let index = |searched: &SearchedKeys, groups| {
            memory.try_grow(rows * join.index_row_bytes())?;
            let column = |column: &Option<ArrayRef>| column.clone().unwrap_or_else(|| Arc::new(NullArray::new(rows)));
            let batch = RecordBatch::try_from_iter(columns.iter().map(|it| ("", column(it))))?;
            SearchIndex::new(&searched.evaluate(JoinSide::Left, &batch)?, &searched.alternatives, groups)
        };
        let search = match (&join.searched, &keys.rows) {
            (Some(searched), _) if join.needs_search() && rows > 0 => Some(index(searched, None)?),
            // The join has the same rows in the same order without it, so it may fail.
            (Some(searched), KeyRows::Many { starts, rows }) if has_large_groups(starts) => {
                index(searched, Some((&starts[..], &rows[..]))).ok()
            }
            _ => None,
        };
        let columns = columns.into_iter().map(|column| column.map(BuildColumn::new)).collect();
        Ok(Self { columns, rows, row_bytes, keys, search, _memory: memory })
    }

    pub(super) fn column(&self, index: usize) -> DfResult<&BuildColumn> {
        let column = self.columns.get(index).and_then(Option::as_ref);
        column.ok_or_else(|| internal_datafusion_err!("a join has not kept column {index} of its build side"))
    }

    pub(super) fn key_rows(&self) -> &KeyRows {
        &self.keys.rows
    }

    /// Begins the search for the matches of the found rows of a probe batch, if the table has an index for that.
    pub(super) fn search(
        &self,
        join: &HashJoin,
        batch: &RecordBatch,
        found: &FoundKeys,
    ) -> DfResult<Option<Search<'_>>> {
        use JoinType::{RightAnti, RightMark, RightSemi};
        let (Some(index), Some(searched)) = (&self.search, &join.searched) else { return Ok(None) };
        let needs_one = join.filter.is_none() && matches!(join.join_type, RightSemi | RightAnti | RightMark);
        let keys = searched.evaluate(JoinSide::Right, batch);
        let search = keys.and_then(|keys| index.search(&keys, found.clone(), if needs_one { 1 } else { usize::MAX }));
        if join.needs_search() { search.map(Some) } else { Ok(search.ok()) }
    }

    /// Finds the rows of a probe batch whose keys the table has. Without keys, those are all.
    pub(super) fn find(&self, join: &HashJoin, batch: &RecordBatch) -> DfResult<FoundKeys> {
        if self.rows == 0 {
            return Ok(FoundKeys::default());
        }
        if join.needs_search() {
            return Ok(FoundKeys { rows: (0..batch.num_rows() as u32).collect(), numbers: vec![0; batch.num_rows()] });
        }
        let keys = stored_keys(&join.probe_keys, batch)?;
        let found = self.keys.index.find(&self.keys.coder.codes(&keys));
        Ok(match self.keys.compare(&keys, &found)? {
            Some(are_equal) => {
                let (rows, numbers) = are_equal.set_indices().map(|at| (found.rows[at], found.numbers[at])).unzip();
                FoundKeys { rows, numbers }
            }
            None => found,
        })
    }
}

impl IndexedKeys {
    fn new(keys: Vec<ArrayRef>) -> DfResult<Self> {
        if let Some((coder, end)) = KeyCoder::packing(&keys) {
            let (index, found, count) = KeyIndex::new(&coder.codes(&keys), Some(end));
            return Ok(Self { coder, index, rows: KeyRows::new(&found, count), values: Vec::new() });
        }
        for seed in 0..SEEDS {
            let coder = KeyCoder::Hashed { seed };
            let (index, found, count) = KeyIndex::new(&coder.codes(&keys), None);
            let indexed = Self { coder, index, rows: KeyRows::new(&found, count), values: keys.clone() };
            if count == found.rows.len() || indexed.compare(&keys, &found)?.is_none() {
                return Ok(indexed);
            }
        }
        internal_err!("two keys of a join have the same hash with every seed")
    }

    /// Compares found keys with those of their first build rows. Returns `None` if all are equal.
    fn compare(&self, keys: &[ArrayRef], found: &FoundKeys) -> DfResult<Option<BooleanBuffer>> {
        if self.values.is_empty() {
            return Ok(None);
        }
        let firsts = UInt32Array::from_iter_values(found.numbers.iter().map(|number| self.rows.of(number)[0]));
        let (rows, mut are_equal) = (UInt32Array::from(found.rows.clone()), BooleanBuffer::new_set(found.rows.len()));
        for (own, other) in self.values.iter().zip(keys) {
            are_equal = &are_equal & eq(&take(own, &firsts, None)?, &take(other, &rows, None)?)?.values();
        }
        Ok((are_equal.count_set_bits() < are_equal.len()).then_some(are_equal))
    }
}

impl KeyRows {
    /// Sorts rows by the numbers of their `keys` keys, with a counting sort.
    fn new(found: &FoundKeys, keys: usize) -> Self {
        if found.numbers == found.rows {
            return Self::Same;
        }
        let (mut rows, numbers) = (vec![0; found.rows.len()], &found.numbers[..]);
        let mut ahead = rows_ahead(numbers, &rows[..keys]);
        if keys == rows.len() {
            for (number, row) in numbers.iter().zip(&found.rows) {
                ahead.next().inspect(|number| prefetch(&rows, **number as usize));
                rows[*number as usize] = *row;
            }
            return Self::One(rows);
        }
        // Each key's entry counts its rows, then marks their end, and at last their start.
        let mut starts = vec![0_u32; keys + 1];
        for number in numbers {
            ahead.next().inspect(|number| prefetch(&starts, **number as usize));
            starts[*number as usize] += 1;
        }
        (1..=keys).for_each(|key| starts[key] += starts[key - 1]);
        for (at, (number, row)) in numbers.iter().zip(&found.rows).enumerate().rev() {
            if at >= PREFETCH_ROWS {
                prefetch(&starts, numbers[at - PREFETCH_ROWS] as usize);
                prefetch(&rows, starts[numbers[at - PREFETCH_ROWS / 2] as usize] as usize - 1);
            }
            starts[*number as usize] -= 1;
            rows[starts[*number as usize] as usize] = *row;
        }
        Self::Many { starts, rows }
    }

    /// Prefetches what [`Self::of`] will read for keys among the `later` ones.
    #[inline]
    pub(super) fn look_ahead(&self, later: &[u32]) {
        match (self, later.get(PREFETCH_ROWS)) {
            (Self::One(rows), Some(number)) => prefetch(rows, *number as usize),
            (Self::Many { starts, rows }, Some(number)) => {
                prefetch(starts, *number as usize);
                prefetch(rows, starts[later[PREFETCH_ROWS / 2] as usize] as usize);
            }
            _ => {}
        }
    }

    /// Returns the rows of a key in their order. There is at least one.
    #[inline]
    pub(super) fn of<'a>(&'a self, number: &'a u32) -> &'a [u32] {
        let key = *number as usize;
        match self {
            Self::Same => std::slice::from_ref(number),
            Self::One(rows) => &rows[key..=key],
            Self::Many { starts, rows } => &rows[starts[key] as usize..starts[key + 1] as usize],
        }
    }
}

/// Whether a row shares its key with so many others, on average, that a search among them pays.
fn has_large_groups(starts: &[u32]) -> bool {
    let pairs: u64 = starts.array_windows().map(|[start, end]| u64::from(end - start).pow(2)).sum();
    pairs >= SEARCHED_GROUP_ROWS_MIN * u64::from(starts[starts.len() - 1]).max(1)
}

fn stored_keys(exprs: &[Arc<dyn PhysicalExpr>], batch: &RecordBatch) -> DfResult<Vec<ArrayRef>> {
    let stored = |key: ArrayRef| match stored_type(key.data_type()) {
        Some(stored) if stored != *key.data_type() => Ok(cast(&key, &stored)?),
        _ => Ok(key),
    };
    evaluate_expressions_to_arrays(exprs, batch)?.into_iter().map(stored).collect()
}

fn joined(parts: Vec<ArrayRef>) -> DfResult<Option<ArrayRef>> {
    let parts: Vec<_> = parts.iter().map(AsRef::as_ref).collect();
    Ok((!parts.is_empty()).then(|| concat(&parts)).transpose()?)
}
