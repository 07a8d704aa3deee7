//! The rows of a join's output by their numbers, and how their columns are gathered.

use std::sync::Arc;

use arrow::array::{Array, ArrayRef, BooleanArray, RecordBatch, RecordBatchOptions, UInt32Array, new_null_array};
use arrow::buffer::{BooleanBuffer, NullBuffer};
use arrow::compute::take;
use arrow::datatypes::{DataType, FieldRef, SchemaRef};
use datafusion::common::{JoinSide, JoinType, Result as DfResult};
use datafusion::physical_plan::joins::utils::ColumnIndex;

use super::table::JoinTable;

/// Stands for the missing side of a row of an outer join.
pub(super) const NO_ROW: u32 = u32::MAX;

/// Rows of the output, each as a row of the probe batch and one of the table. Either may be [`NO_ROW`].
#[derive(Default)]
pub(super) struct RowPairs {
    pub probe: Vec<u32>,
    pub build: Vec<u32>,
}

impl RowPairs {
    /// Returns those build rows from `first` on that a join returns at its end. A row that has matched has probe row 0.
    pub(super) fn of_build_rows(join_type: JoinType, first: u32, matched: &[bool]) -> Self {
        let mut pairs = Self::default();
        for (is_matched, row) in matched.iter().zip(first..) {
            if join_type == JoinType::LeftMark || *is_matched == (join_type == JoinType::LeftSemi) {
                pairs.push(if *is_matched { 0 } else { NO_ROW }, row);
            }
        }
        pairs
    }

    pub(super) fn push(&mut self, probe: u32, build: u32) {
        self.probe.push(probe);
        self.build.push(build);
    }

    pub(super) fn slices(self, rows_max: usize) -> Vec<Self> {
        if (1..=rows_max).contains(&self.probe.len()) {
            return vec![self];
        }
        let slices = self.probe.chunks(rows_max).zip(self.build.chunks(rows_max));
        slices.map(|(probe, build)| Self { probe: probe.to_vec(), build: build.to_vec() }).collect()
    }

    /// Returns these columns of the rows. Without a batch, those of the probe side are NULL.
    pub(super) fn gather(
        &self,
        schema: &SchemaRef,
        columns: &[ColumnIndex],
        table: &JoinTable,
        batch: Option<&RecordBatch>,
    ) -> DfResult<RecordBatch> {
        let count = self.probe.len();
        // A fold has no branch for each row.
        let is_in_order = || self.probe.iter().zip(0..).fold(true, |is_same, (row, at)| is_same & (*row == at));
        let is_whole_batch = batch.is_some_and(|batch| batch.num_rows() == count && is_in_order());
        let (mut probe_rows, mut build_rows) = (None, None);
        let column = |(column, field): (&ColumnIndex, &FieldRef)| -> DfResult<ArrayRef> {
            let (numbers, rows) = match (column.side, batch) {
                (JoinSide::Left, _) => (&self.build, build_rows.get_or_insert_with(|| indices(&self.build))),
                (JoinSide::Right, Some(batch)) if is_whole_batch => return Ok(Arc::clone(batch.column(column.index))),
                (JoinSide::Right, Some(_)) => (&self.probe, probe_rows.get_or_insert_with(|| indices(&self.probe))),
                (JoinSide::Right, None) => return Ok(new_null_array(field.data_type(), count)),
                (JoinSide::None, _) => {
                    let has_match = |at: usize| self.probe[at] != NO_ROW && self.build[at] != NO_ROW;
                    return Ok(Arc::new(BooleanArray::new(BooleanBuffer::collect_bool(count, has_match), None)));
                }
            };
            let take_rows = |rows: &UInt32Array| -> DfResult<_> {
                Ok(match (column.side, batch) {
                    (JoinSide::Right, Some(batch)) => take(batch.column(column.index), rows, None)?,
                    _ => table.column(column.index)?.take(rows)?,
                })
            };
            Ok(if rows.null_count() == count {
                new_null_array(field.data_type(), count)
            } else if rows.null_count() > 0 && matches!(field.data_type(), DataType::Utf8View | DataType::BinaryView) {
                // A view behind a NULL is counted and copied like any other. An index out of range gives an empty one.
                take_rows(&UInt32Array::new(numbers.clone().into(), rows.nulls().cloned()))?
            } else {
                take_rows(rows)?
            })
        };
        let columns = columns.iter().zip(schema.fields()).map(column).collect::<DfResult<_>>()?;
        let options = RecordBatchOptions::new().with_row_count(Some(count));
        Ok(RecordBatch::try_new_with_options(Arc::clone(schema), columns, &options)?)
    }
}

/// A missing row is NULL, with the first row's value behind it.
fn indices(rows: &[u32]) -> UInt32Array {
    if !rows.contains(&NO_ROW) {
        return rows.to_vec().into();
    }
    let nulls = NullBuffer::new(BooleanBuffer::collect_bool(rows.len(), |at| rows[at] != NO_ROW));
    UInt32Array::new(rows.iter().map(|row| if *row == NO_ROW { 0 } else { *row }).collect(), Some(nulls))
}
