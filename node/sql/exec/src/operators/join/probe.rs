//! Looks the rows of a probe side up in a join's table, and makes the output.

use std::sync::Arc;

use arrow::array::{Array, RecordBatch, RecordBatchOptions};
use datafusion::common::cast::as_boolean_array;
use datafusion::common::{JoinType, Result as DfResult};
use datafusion::execution::async_try_stream;
use futures::stream::{self, StreamExt, TryStreamExt};
use shoal_arrow::batches::{BATCH_ROWS, BatchStream};
use tokio::task::coop::consume_budget;

use super::HashJoin;
use super::key_index::FoundKeys;
use super::row_pairs::{NO_ROW, RowPairs};
use super::search::Search;
use super::table::{JoinTable, KeyRows};
use crate::exchange::{gather_batches, row_bytes, without_waste};

/// A batch of the output has fewer than [`BATCH_ROWS`] rows if those of mean size would take more than this.
const BATCH_BYTES_MAX: usize = 4 << 20;

impl HashJoin {
    /// Joins a table with rows. A join that returns build rows for themselves must get the whole probe side.
    pub fn probe(self: Arc<Self>, table: Arc<JoinTable>, mut input: BatchStream) -> BatchStream {
        use JoinType::*;
        if table.rows == 0 && !matches!(self.join_type, Right | Full | RightAnti | RightMark) {
            return stream::empty().boxed();
        }
        let has_limit = self.has_limit;
        let rows = async_try_stream(|mut output| async move {
            let marks_build_rows = matches!(self.join_type, Left | Full | LeftSemi | LeftAnti | LeftMark);
            let mut matched = vec![false; if marks_build_rows { table.rows } else { 0 }];
            while let Some(batch) = input.try_next().await? {
                let mut probe = ProbedBatch::new(&self, &table, &batch)?;
                while let Some(pairs) = probe.next_pairs(&mut matched)? {
                    for pairs in pairs.slices(probe.rows_max) {
                        output.emit(self.output(&table, Some(&batch), &pairs)?).await;
                    }
                    // A join may compare rows for hours and return none.
                    consume_budget().await;
                }
            }
            drop(input);
            let rows_max = batch_rows(table.row_bytes);
            for (matched, first) in matched.chunks(rows_max).zip((0..).step_by(rows_max)) {
                let pairs = RowPairs::of_build_rows(self.join_type, first, matched);
                output.emit(self.output(&table, None, &pairs)?).await;
            }
            Ok(())
        });
        // The first few rows may be all that is wanted.
        if has_limit { rows.boxed() } else { gather_batches(rows.boxed()) }
    }

    fn output(&self, table: &JoinTable, batch: Option<&RecordBatch>, pairs: &RowPairs) -> DfResult<RecordBatch> {
        let rows = pairs.gather(&self.schema, &self.columns, table, batch)?;
        let (schema, columns, count) = rows.into_parts();
        let options = RecordBatchOptions::new().with_row_count(Some(count));
        Ok(RecordBatch::try_new_with_options(schema, columns.into_iter().map(without_waste).collect(), &options)?)
    }
}

/// One batch of the probe side, and how far its matches have been listed.
struct ProbedBatch<'a> {
    join: &'a HashJoin,
    table: &'a JoinTable,
    batch: &'a RecordBatch,
    found: FoundKeys,
    /// It takes the place of `found`, if the table has an index for it.
    search: Option<Search<'a>>,
    /// The next of the found rows, and the next of its build rows.
    next_found: usize,
    next_match: usize,
    /// The probe rows before this one have been returned, if the join returns them.
    next_row: u32,
    rows_max: usize,
    has_ended: bool,
}

impl<'a> ProbedBatch<'a> {
    fn new(join: &'a HashJoin, table: &'a JoinTable, batch: &'a RecordBatch) -> DfResult<Self> {
        let found = table.find(join, batch)?;
        let search = table.search(join, batch, &found)?;
        let rows_max = batch_rows(table.row_bytes + row_bytes(batch) / batch.num_rows().max(1));
        Ok(Self {
            join,
            table,
            batch,
            found,
            search,
            next_found: 0,
            next_match: 0,
            next_row: 0,
            rows_max,
            has_ended: false,
        })
    }

    /// Returns the next rows of the output, which may be none, and marks the `matched` build rows.
    fn next_pairs(&mut self, matched: &mut [bool]) -> DfResult<Option<RowPairs>> {
        use JoinType::*;
        if self.has_ended {
            return Ok(None);
        }
        let join_type = self.join.join_type;
        let pairs = match (&mut self.search, join_type) {
            (Some(search), _) => {
                let candidates = search.next_pairs(self.rows_max);
                self.has_ended = search.has_ended();
                self.passing(candidates)?
            }
            // One match tells all that there is to know.
            (_, LeftSemi | LeftAnti | LeftMark | RightSemi | RightAnti | RightMark) if self.join.filter.is_none() => {
                self.first_matches(matched)
            }
            _ => {
                let candidates = self.next_candidates();
                self.passing(candidates)?
            }
        };
        if !matched.is_empty() {
            pairs.build.iter().for_each(|row| matched[*row as usize] = true);
        }
        Ok(Some(match join_type {
            Inner | Left => pairs,
            LeftSemi | LeftAnti | LeftMark => RowPairs::default(),
            Right | Full | RightSemi | RightAnti | RightMark => self.by_probe_row(&pairs),
        }))
    }

    /// Pairs each found row with its first build row, and marks the others.
    fn first_matches(&mut self, matched: &mut [bool]) -> RowPairs {
        let (key_rows, FoundKeys { rows, numbers }) = (self.table.key_rows(), std::mem::take(&mut self.found));
        if matches!(key_rows, KeyRows::Many { .. }) && !matched.is_empty() {
            for rows in numbers.iter().map(|number| key_rows.of(number)) {
                if !matched[rows[0] as usize] {
                    rows.iter().for_each(|row| matched[*row as usize] = true);
                }
            }
        }
        self.has_ended = true;
        let build = match key_rows {
            KeyRows::Same => numbers,
            _ => (0..numbers.len())
                .map(|at| {
                    key_rows.look_ahead(&numbers[at..]);
                    key_rows.of(&numbers[at])[0]
                })
                .collect(),
        };
        RowPairs { probe: rows, build }
    }

    /// Lists the next pairs with equal keys: at most as many as a batch has.
    fn next_candidates(&mut self) -> RowPairs {
        let key_rows = self.table.key_rows();
        if !matches!(key_rows, KeyRows::Many { .. }) && self.next_found == 0 && self.found.rows.len() <= self.rows_max {
            return self.first_matches(&mut []);
        }
        let (mut probe, mut build) = (Vec::with_capacity(self.rows_max), Vec::with_capacity(self.rows_max));
        while let Some(number) = self.found.numbers.get(self.next_found)
            && build.len() < self.rows_max
        {
            key_rows.look_ahead(&self.found.numbers[self.next_found..]);
            let (rest, row) = (&key_rows.of(number)[self.next_match..], self.found.rows[self.next_found]);
            let count = rest.len().min(self.rows_max - build.len());
            for build_row in &rest[..count] {
                build.push(*build_row);
                probe.push(row);
            }
            (self.next_found, self.next_match) =
                if count == rest.len() { (self.next_found + 1, 0) } else { (self.next_found, self.next_match + count) };
        }
        self.has_ended = self.next_found == self.found.rows.len();
        RowPairs { probe, build }
    }

    fn passing(&self, pairs: RowPairs) -> DfResult<RowPairs> {
        let Some(filter) = self.join.filter.as_ref().filter(|_| !pairs.probe.is_empty()) else { return Ok(pairs) };
        let rows = pairs.gather(filter.schema(), filter.column_indices(), self.table, Some(self.batch))?;
        let passed = filter.expression().evaluate(&rows)?.into_array(rows.num_rows())?;
        let passed = as_boolean_array(&passed)?;
        let passed = passed.nulls().map_or_else(|| passed.values().clone(), |nulls| passed.values() & nulls.inner());
        let (probe, build) = passed.set_indices().map(|at| (pairs.probe[at], pairs.build[at])).unzip();
        Ok(RowPairs { probe, build })
    }

    /// Returns the output of a join that depends on whether each probe row has a match, up to the last of `matches`.
    fn by_probe_row(&mut self, matches: &RowPairs) -> RowPairs {
        use JoinType::*;
        let join_type = self.join.join_type;
        let mut output = RowPairs::default();
        let add_unmatched = |output: &mut RowPairs, rows: std::ops::Range<u32>| {
            rows.filter(|_| join_type != RightSemi).for_each(|row| output.push(row, NO_ROW));
        };
        for (row, build_row) in matches.probe.iter().zip(&matches.build) {
            add_unmatched(&mut output, self.next_row..*row);
            if matches!(join_type, Right | Full) || join_type != RightAnti && *row >= self.next_row {
                output.push(*row, *build_row);
            }
            self.next_row = row + 1;
        }
        if self.has_ended {
            add_unmatched(&mut output, self.next_row..self.batch.num_rows() as u32);
        }
        output
    }
}

fn batch_rows(row_bytes: usize) -> usize {
    (BATCH_BYTES_MAX / row_bytes.max(1)).clamp(1, BATCH_ROWS)
}
