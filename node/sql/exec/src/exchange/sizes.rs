//! Tells the consumers of a stage how large its buckets are.

use std::sync::Arc;

use arrow::array::{AsArray, RecordBatch, UInt64Array};
use arrow::datatypes::{DataType, Field, Schema, SchemaRef, UInt64Type};
use datafusion::common::Result as DfResult;
use futures::TryStreamExt;
use shoal_ports::OutputSelection;

use super::inputs::TaskInputs;
use super::outputs::{Bucket, TaskOutput};
use super::parts::{BatchPart, KeptPart};

/// A narrower row counts as this many bytes: each row costs time.
const ROW_BYTES_MIN: u64 = 16;

fn schema() -> SchemaRef {
    Arc::new(Schema::new(vec![Field::new("bytes", DataType::UInt64, false)]))
}

/// Returns the approximate bytes of each bucket.
///
/// Every attempt at a task must give the same sizes. So they are rows times a rounded width, which a few bytes of
/// bitmaps and offsets do not change.
pub(super) fn sizes_of(buckets: &[Bucket]) -> Vec<u64> {
    let total = |of: fn(&Bucket) -> u64| buckets.iter().map(of).sum::<u64>();
    let width = (total(|bucket| bucket.bytes) / total(|bucket| bucket.rows).max(1)).max(ROW_BYTES_MIN);
    buckets.iter().map(|bucket| bucket.rows.saturating_mul(1 << width.ilog2())).collect()
}

/// Returns an output whose only bucket has the sizes of another's buckets.
pub(super) fn sizes_output(of: &TaskOutput, sizes: Vec<u64>) -> Option<Arc<TaskOutput>> {
    let (count, bytes) = (sizes.len() as u64, size_of_val(&sizes[..]) as u64);
    let rows = RecordBatch::try_new(schema(), vec![Arc::new(UInt64Array::from(sizes))]).ok()?;
    let parts = vec![KeptPart::Rows(BatchPart { rows, starts_batch: true })];
    Some(of.derived(schema(), vec![Bucket { spans: Vec::new(), parts, rows: count, bytes }]))
}

/// Returns the approximate bytes of each of an input's `buckets` buckets, over all producers.
pub async fn bucket_sizes(inputs: &Arc<TaskInputs>, input: usize, buckets: usize) -> DfResult<Vec<u64>> {
    let mut batches = inputs.in_order(inputs.producers(input)?, OutputSelection::Sizes, &schema());
    let mut totals = vec![0u64; buckets];
    let mut cycle = (0..buckets).cycle();
    while let Some(batch) = batches.try_next().await? {
        for (bytes, bucket) in batch.column(0).as_primitive::<UInt64Type>().values().iter().zip(&mut cycle) {
            totals[bucket] = totals[bucket].saturating_add(*bytes);
        }
    }
    Ok(totals)
}
