//! Gathers small batches into larger ones.
//!
//! A producer gathers rows before it partitions them, so that each of thousands of buckets gets more than a row or two
//! at once. A consumer gathers what thousands of producers give it.

use arrow::array::RecordBatch;
use arrow::error::ArrowError;
use datafusion::common::Result as DfResult;
use futures::stream::{self, StreamExt, TryStreamExt};
use shoal_arrow::batches::BatchStream;

use super::compact::{compact, concat_compacted};
use super::size::row_bytes;

/// A producer gathers this many rows for each bucket, or this many bytes in all.
const BUCKET_ROWS: usize = 128;
const PRODUCER_BYTES: usize = 16 << 20;

/// A consumer gathers this many rows or bytes.
const CONSUMER_ROWS: usize = 2048;
const CONSUMER_BYTES: usize = 512 << 10;

/// A batch that waits is copied if it holds more than this many times the memory of its rows.
const WASTE_MAX: usize = 4;

/// Holds batches until they have enough rows or bytes. The result depends on their rows alone.
pub struct Gatherer {
    rows_min: usize,
    bytes_min: usize,
    batches: Vec<RecordBatch>,
    rows: usize,
    bytes: usize,
}

impl Gatherer {
    /// Creates the gatherer of a producer with this many buckets.
    pub fn for_buckets(buckets: usize) -> Self {
        Self::new(buckets * BUCKET_ROWS, PRODUCER_BYTES)
    }

    fn new(rows_min: usize, bytes_min: usize) -> Self {
        Self { rows_min, bytes_min, batches: Vec::new(), rows: 0, bytes: 0 }
    }

    /// Adds a batch, and returns those that are now complete. One that is large enough is not copied.
    pub fn push(&mut self, batch: RecordBatch) -> Result<Vec<RecordBatch>, ArrowError> {
        let bytes = (batch.num_rows() < self.rows_min).then(|| row_bytes(&batch));
        let Some(bytes) = bytes.filter(|bytes| *bytes < self.bytes_min) else {
            return Ok(self.finish()?.into_iter().chain([batch]).collect());
        };
        if batch.num_rows() > 0 {
            (self.rows, self.bytes) = (self.rows + batch.num_rows(), self.bytes + bytes);
            let is_wasteful = batch.get_array_memory_size() > WASTE_MAX * bytes.max(1024);
            self.batches.push(if is_wasteful { compact(&batch)? } else { batch });
        }
        let is_complete = self.rows >= self.rows_min || self.bytes >= self.bytes_min;
        Ok(if is_complete { Vec::from_iter(self.finish()?) } else { Vec::new() })
    }

    /// Returns the rows that wait.
    pub fn finish(&mut self) -> Result<Option<RecordBatch>, ArrowError> {
        (self.rows, self.bytes) = (0, 0);
        let mut batches = std::mem::take(&mut self.batches);
        match &batches[..] {
            [first, _, ..] => concat_compacted(first.schema_ref(), &batches).map(Some),
            _ => Ok(batches.pop()),
        }
    }
}

/// Gathers the small batches that a consumer reads.
pub(crate) fn gather_batches(batches: BatchStream) -> BatchStream {
    let mut gatherer = Gatherer::new(CONSUMER_ROWS, CONSUMER_BYTES);
    // `None` marks the end.
    let batches = batches.map_ok(Some).chain(stream::iter([Ok(None)]));
    let gathered = batches.map(move |batch| -> DfResult<_> {
        let complete = match batch? {
            Some(batch) => gatherer.push(batch)?,
            None => Vec::from_iter(gatherer.finish()?),
        };
        Ok(stream::iter(complete.into_iter().map(Ok)))
    });
    gathered.try_flatten().boxed()
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use arrow::array::{ArrayRef, Int64Array};
    use arrow::compute::concat_batches;

    use super::*;

    #[test]
    fn a_producer_with_a_thousand_buckets_partitions_many_batches_at_once() {
        let numbers: ArrayRef = Arc::new(Int64Array::from_iter_values(0..500_000));
        let all = RecordBatch::try_from_iter([("n", numbers)]).unwrap();
        let (mut gatherer, mut gathered, mut start) = (Gatherer::for_buckets(1000), Vec::new(), 0);
        for rows in [8000; 20].into_iter().chain([0, 300_000]).chain([8000; 5]) {
            gathered.extend(gatherer.push(all.slice(start, rows)).unwrap());
            start += rows;
        }
        gathered.extend(gatherer.finish().unwrap());
        let rows: Vec<_> = gathered.iter().map(RecordBatch::num_rows).collect();
        assert_eq!(rows, [128_000, 32_000, 300_000, 40_000]);
        assert_eq!(concat_batches(all.schema_ref(), &gathered).unwrap(), all);
    }
}
