//! Filters the compact batches of a scan, and expands only the rows that are left (late materialisation).

use std::sync::Arc;

use arrow::array::{RecordBatch, RecordBatchOptions};
use arrow::compute::BatchCoalescer;
use arrow::datatypes::{DataType, SchemaRef};
use datafusion::common::{DataFusionError, Result as DfResult};
use datafusion::physical_expr::{PhysicalExpr, split_conjunction};
use futures::stream::{self, StreamExt, TryStreamExt};
use shoal_arrow::batches::BatchStream;
use shoal_arrow::bloom::{BloomFilter, BloomProbe};

use super::coded_keys::{CodedKeys, decoded};
use super::compact::CompactArray;
use super::condition::Condition;
use super::selection::SelectedRows;

/// What a scan does to its batches: the Bloom filters of joins, a predicate and a projection, in this order.
pub(super) struct ScanFilter {
    /// Each with the column of its key.
    blooms: Vec<(usize, BloomProbe)>,
    predicate: Option<Predicate>,
    projection: Vec<usize>,
    schema: SchemaRef,
    pub coded_keys: CodedKeys,
}

/// A deterministic predicate, and the conditions that `AND` joins in it.
#[derive(Debug, Clone)]
pub(super) struct Predicate {
    whole: Condition,
    conditions: Vec<Condition>,
}

impl Predicate {
    pub(super) fn new(expr: &Arc<dyn PhysicalExpr>, schema: &SchemaRef) -> Self {
        let conditions = split_conjunction(expr).into_iter().map(|expr| Condition::new(expr, schema)).collect();
        Self { whole: Condition::new(expr, schema), conditions }
    }

    fn narrow(&mut self, selection: SelectedRows, columns: &[CompactArray]) -> DfResult<SelectedRows> {
        let narrow = |selection, condition: &mut Condition| condition.narrow(selection, columns);
        // A condition may fail on a row that the whole predicate would not have shown it.
        self.conditions
            .iter_mut()
            .try_fold(selection.clone(), narrow)
            .or_else(|_| self.whole.narrow(selection, columns))
    }
}

impl ScanFilter {
    /// Makes a filter that returns the columns `projection`, which have the given schema.
    pub(super) fn new(predicate: Option<Predicate>, projection: Vec<usize>, schema: SchemaRef) -> Self {
        Self { blooms: Vec::new(), predicate, projection, schema, coded_keys: CodedKeys::default() }
    }

    /// Also drops most of the rows whose value in `column` has no join partner.
    pub(super) fn add_bloom(&mut self, column: usize, bloom: &Arc<BloomFilter>) {
        self.blooms.push((column, BloomProbe::new(Arc::clone(bloom))));
    }

    /// Whether [`Self::select`] needs the values of a column.
    pub(super) fn tests(&self, column: usize) -> bool {
        self.blooms.iter().any(|(key, _)| *key == column)
            || self.predicate.as_ref().is_some_and(|predicate| predicate.whole.reads(column))
    }

    /// Returns the rows of a batch that pass.
    pub(super) fn select(&mut self, columns: &[CompactArray], rows: usize) -> DfResult<SelectedRows> {
        let mut selection = SelectedRows::All(rows);
        for (key, bloom) in &mut self.blooms {
            selection = with_partners(selection, &columns[*key], bloom)?;
        }
        if let Some(predicate) = &mut self.predicate {
            selection = predicate.narrow(selection, columns)?;
        }
        Ok(selection)
    }

    /// Returns the selected rows of the projected columns.
    pub(super) fn project(&self, selection: &SelectedRows, columns: &[CompactArray]) -> DfResult<RecordBatch> {
        if selection.count() == 0 {
            return Ok(RecordBatch::new_empty(Arc::clone(&self.schema)));
        }
        let columns = selection.apply(&self.projection.iter().map(|at| &columns[*at]).collect::<Vec<_>>())?;
        if let Some(batch) = self.coded_keys.batch(&self.schema, &columns)? {
            return Ok(batch);
        }
        let columns = columns.iter().map(CompactArray::expand).collect::<Result<_, _>>()?;
        let options = RecordBatchOptions::new().with_row_count(Some(selection.count()));
        Ok(RecordBatch::try_new_with_options(Arc::clone(&self.schema), columns, &options)?)
    }
}

/// Narrows a selection that is no mask to the rows whose key may have a join partner.
fn with_partners(selection: SelectedRows, key: &CompactArray, bloom: &mut BloomProbe) -> DfResult<SelectedRows> {
    let keys = || match selection.gather(key)? {
        CompactArray::Narrow(numbers, DataType::Int64) => Ok(vec![numbers]),
        other => Ok(vec![other.expand()?]),
    };
    Ok(match bloom.test(keys)? {
        Some(passed) => selection.keep_listed(&passed),
        None => selection,
    })
}

/// Joins small batches into batches of `rows` rows, as DataFusion's filter does.
pub(super) fn coalesce(batches: BatchStream, schema: SchemaRef, rows: usize) -> BatchStream {
    let coalescer = BatchCoalescer::new(schema, rows).with_biggest_coalesce_batch_size(Some(rows / 2));
    let next = move |(mut batches, mut coalescer): (stream::Fuse<BatchStream>, BatchCoalescer)| async move {
        while !coalescer.has_completed_batch() && !batches.is_done() {
            // A filter that drops every row must not hold its thread for long.
            tokio::task::consume_budget().await;
            match batches.try_next().await? {
                // The coalescer would pass it on too, but takes no coded keys.
                Some(batch) if batch.num_rows() > rows / 2 && coalescer.get_buffered_rows() == 0 => {
                    return Ok(Some((batch, (batches, coalescer))));
                }
                Some(batch) => coalescer.push_batch(decoded(batch, &coalescer.schema())?)?,
                None => coalescer.finish_buffered_batch()?,
            }
        }
        Ok::<_, DataFusionError>(coalescer.next_completed_batch().map(|batch| (batch, (batches, coalescer))))
    };
    stream::try_unfold((batches.fuse(), coalescer), next).boxed()
}
