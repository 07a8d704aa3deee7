//! Writes the output of a task: one run for each partition of the next stage.

use shoal_types::{Fingerprint, Result, TaskReport};
use xxhash_rust::xxh3::xxh3_64_with_seed;

use super::key::{Key, bucket_of};
use crate::Value;
use crate::compute::Finished;
use crate::encoding::CheckedEncoder;
use crate::pipeline::context::TaskContext;
use crate::run::{FrameStore, RunWriter};

/// The memory for the unfinished frames of all buckets of one task.
const BUFFER_BYTES: usize = 8 << 20;

/// A bucket's records are hashed and copied once they have this size, which is faster than one by one.
const STAGED_BYTES: usize = 1 << 10;

pub(crate) struct Buckets {
    writers: Vec<RunWriter>,
    report: TaskReport,
    /// The latest records of each bucket, which the report does not count yet.
    staged: Vec<Vec<u8>>,
    encoder: CheckedEncoder,
}

impl Buckets {
    pub(crate) fn new(store: &FrameStore, count: usize) -> Self {
        let writers = (0..count).map(|_| RunWriter::new(store).with_frame_bytes(BUFFER_BYTES / count)).collect();
        let report = TaskReport { rows: vec![0; count], bytes: vec![0; count], ..TaskReport::default() };
        Self { writers, report, staged: vec![Vec::new(); count], encoder: CheckedEncoder::default() }
    }

    pub(crate) fn of_task(task: &TaskContext) -> Self {
        Self::new(&task.store, task.buckets.max(1) as usize)
    }

    /// Writes the output of a task that has one bucket.
    pub(crate) fn write_all<T: Value>(task: &TaskContext, mut rows: impl Iterator<Item = T>) -> Result<Finished> {
        let mut buckets = Self::of_task(task);
        rows.try_for_each(|row| buckets.push(0, &row))?;
        buckets.finish()
    }

    /// Writes each pair to the bucket of its key.
    pub(crate) fn extend_by_key<K: Key, V: Value>(&mut self, mut pairs: impl Iterator<Item = (K, V)>) -> Result<()> {
        pairs.try_for_each(|pair| self.push(bucket_of(&pair.0, 0, self.writers.len()), &pair))
    }

    #[inline]
    pub(crate) fn push<T: Value>(&mut self, bucket: usize, row: &T) -> Result<()> {
        let staged = &mut self.staged[bucket];
        let start = staged.len();
        // This byte is reserved for the length, which seldom needs more.
        staged.push(0);
        self.encoder.encode(row, staged)?;
        match staged.len() - start - 1 {
            length @ ..0x80 => staged[start] = length as u8,
            _ => return self.flush_with_long_row(bucket, start),
        }
        if staged.len() < STAGED_BYTES { Ok(()) } else { self.flush(bucket) }
    }

    pub(crate) fn push_record(&mut self, bucket: usize, record: &[u8]) -> Result<()> {
        self.flush(bucket)?;
        count_record(&mut self.report, bucket, record);
        self.writers[bucket].write_record(record)
    }

    pub(crate) fn finish(mut self) -> Result<Finished> {
        (0..self.writers.len()).try_for_each(|bucket| self.flush(bucket))?;
        Ok((self.writers.into_iter().map(RunWriter::finish).collect::<Result<_>>()?, self.report))
    }

    fn flush(&mut self, bucket: usize) -> Result<()> {
        self.write_staged(bucket, self.staged[bucket].len())?;
        self.staged[bucket].clear();
        Ok(())
    }

    /// Flushes a bucket whose last row follows an unused byte at `start`.
    fn flush_with_long_row(&mut self, bucket: usize, start: usize) -> Result<()> {
        self.write_staged(bucket, start)?;
        let staged = &mut self.staged[bucket];
        let record = &staged[start + 1..];
        count_record(&mut self.report, bucket, record);
        self.writers[bucket].write_record(record)?;
        staged.clear();
        staged.shrink_to(BUFFER_BYTES / self.writers.len());
        Ok(())
    }

    fn write_staged(&mut self, bucket: usize, bytes: usize) -> Result<()> {
        let mut records = &self.staged[bucket][..bytes];
        self.writers[bucket].write(records)?;
        while let [length, rest @ ..] = records {
            let (record, later) = rest.split_at(usize::from(*length));
            count_record(&mut self.report, bucket, record);
            records = later;
        }
        Ok(())
    }
}

/// The fingerprint covers the bucket, because readers of two attempts would lose a row that has changed its bucket.
#[inline(always)]
fn count_record(report: &mut TaskReport, bucket: usize, record: &[u8]) {
    report.rows[bucket] += 1;
    report.bytes[bucket] += record.len() as u64;
    let Fingerprint { rows, sum } = &mut report.fingerprint;
    *rows += 1;
    *sum += u128::from(xxh3_64_with_seed(record, bucket as u64));
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::encoding::decode;
    use crate::run::{MemoryBudget, RunReader};

    #[test]
    fn staged_rows_of_any_length_keep_their_order_and_their_fingerprint() {
        let rows: Vec<String> = (0..140).chain([0, 20_000, 3]).map(|length| "x".repeat(length)).collect();
        let store = FrameStore::new(MemoryBudget::new(1 << 20), None);
        let mut staged = Buckets::new(&store, 1);
        let mut direct = Buckets::new(&store, 1);
        for row in &rows {
            staged.push(0, row).unwrap();
            direct.push_record(0, &postcard::to_vec(row).unwrap()).unwrap();
        }
        let (runs, report) = staged.finish().unwrap();
        assert_eq!(report, direct.finish().unwrap().1);
        let mut reader = RunReader::new(runs.into_iter().collect());
        assert!(std::iter::from_fn(|| reader.next(decode::<String>).unwrap()).eq(rows));
    }
}
