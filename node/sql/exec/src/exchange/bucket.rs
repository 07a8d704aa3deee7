//! Writes a task's output into buckets, one for each consumer.

use std::sync::Arc;

use arrow::array::RecordBatch;
use arrow::compute::concat_batches;
use arrow::datatypes::{SchemaRef, ToByteSlice};
use shoal_arrow::batches::BATCH_ROWS;
use shoal_arrow::packing::is_quick_to_pack;
use shoal_types::{Error, Result};

use super::compact::concat_compacted;
use super::frames::{FrameEncoder, frames_of};
use super::outputs::{Bucket, MemoryShare, TaskOutput, TaskOutputs};
use super::parts::{BatchPart, KeptPart};
use super::size::row_bytes;
use super::sizes::sizes_of;
use super::spill::{SpillDir, SpillWriter};
use super::spill_index::SpillIndex;

/// A bucket's rows are concatenated into batches of about this many bytes (or [`BATCH_ROWS`] rows). Smaller batches
/// have too much overhead.
pub(crate) const BATCH_BYTES_TARGET: usize = 1 << 20;

/// A task spills at least this much at once, and this much for each bucket, so that each gets a piece worth a disk read.
const SPILL_BYTES_MIN: u64 = 16 << 20;
const SPILL_BUCKET_BYTES_MIN: u64 = 8 << 10;

/// From this many buckets on, their list counts as memory, and is spilled with the rows.
const INDEXED_BUCKETS_MIN: usize = 128;

/// Collects a task's rows by bucket, spilling when memory is short.
pub struct BucketWriter {
    schema: SchemaRef,
    buckets: Vec<OpenBucket>,
    memory: MemoryShare,
    outputs: Arc<TaskOutputs>,
    spill_dir: Arc<SpillDir>,
    spill: Option<SpillWriter>,
    /// Set for an answer, which is spilled as the frames that its client gets.
    answer_encoder: Option<FrameEncoder>,
    packs: bool,
}

/// A bucket being filled.
#[derive(Default)]
struct OpenBucket {
    bucket: Bucket,
    /// Small pieces that are not yet concatenated.
    pieces: Vec<RecordBatch>,
    piece_bytes: usize,
    /// The size of the current batch, including its spilled part.
    batch_rows: usize,
    batch_bytes: usize,
    /// Whether a part of the current batch is spilled.
    is_split: bool,
    memory_bytes: u64,
}

impl BucketWriter {
    pub fn new(schema: SchemaRef, buckets: usize, outputs: Arc<TaskOutputs>, spill_dir: Arc<SpillDir>) -> Self {
        let memory = outputs.memory().add(0);
        let buckets = (0..buckets).map(|_| OpenBucket::default()).collect();
        Self { schema, buckets, memory, outputs, spill_dir, spill: None, answer_encoder: None, packs: false }
    }

    /// Makes the output an answer, which clients read rather than tasks.
    pub fn for_answer(self) -> Result<Self> {
        Ok(Self { answer_encoder: Some(FrameEncoder::new(&self.schema)?.0), ..self })
    }

    /// Packs each batch at once, while it is in the processor's cache. It then takes less memory, and is ready to be sent.
    pub fn for_exchange(self) -> Self {
        Self { packs: is_quick_to_pack(&self.schema), ..self }
    }

    pub fn push(&mut self, bucket: usize, batch: RecordBatch) -> Result<()> {
        let mut rest = batch;
        loop {
            // Operators process a larger batch in two slices, and each slice is charged the memory of both.
            let room = BATCH_ROWS - self.buckets.get(bucket).map_or(0, |open| open.batch_rows);
            if rest.num_rows() <= room {
                return self.add(bucket, rest);
            }
            self.add(bucket, rest.slice(0, room))?;
            rest = rest.slice(room, rest.num_rows() - room);
        }
    }

    fn add(&mut self, bucket: usize, piece: RecordBatch) -> Result<()> {
        let count = self.buckets.len();
        let Some(open) = self.buckets.get_mut(bucket) else {
            return Err(Error::bug(format!("rows for bucket {bucket} of {count}")));
        };
        if piece.num_rows() == 0 {
            return Ok(());
        }
        let bytes = row_bytes(&piece);
        open.batch_rows += piece.num_rows();
        open.batch_bytes += bytes;
        open.piece_bytes += bytes;
        open.pieces.push(piece);
        self.memory.grow(bytes as u64);
        if open.batch_rows >= BATCH_ROWS || open.batch_bytes >= BATCH_BYTES_TARGET {
            self.end_batch(bucket)?;
        }
        // A single bucket spills whole batches, so that an answer has the same frames either way.
        let may_spill = count > 1 || self.buckets[bucket].pieces.is_empty();
        let spill_bytes_min = SPILL_BYTES_MIN.max(count as u64 * SPILL_BUCKET_BYTES_MIN);
        if may_spill && self.memory.bytes() >= spill_bytes_min && self.outputs.memory().is_over() {
            self.spill()?;
        }
        Ok(())
    }

    /// Returns the finished output, with the rows and bytes of each bucket.
    pub fn finish(mut self) -> Result<(TaskOutput, Vec<u64>, Vec<u64>)> {
        for bucket in 0..self.buckets.len() {
            self.end_batch(bucket)?;
        }
        let is_wide = self.buckets.len() >= INDEXED_BUCKETS_MIN;
        if is_wide {
            let list_bytes = |bucket: &Bucket| {
                size_of::<Bucket>() + bucket.parts.capacity() * size_of::<KeptPart>() + size_of_val(&bucket.spans[..])
            };
            self.memory.grow(self.buckets.iter().map(|open| list_bytes(&open.bucket) as u64).sum());
        }
        let is_over = self.outputs.memory().is_over();
        if is_over {
            self.spill()?;
        }
        let rows = self.buckets.iter().map(|open| open.bucket.rows).collect();
        let bytes = self.buckets.iter().map(|open| open.memory_bytes).collect();
        let mut buckets: Vec<Bucket> = self.buckets.into_iter().map(|open| open.bucket).collect();
        buckets.shrink_to_fit();
        let (sizes, mut index) = (sizes_of(&buckets), None);
        if is_wide && is_over {
            let writer = self.spill_dir.writer_in(&mut self.spill)?;
            index = Some(SpillIndex::write(&std::mem::take(&mut buckets), &sizes, writer)?);
        }
        let output = TaskOutput {
            schema: self.schema,
            buckets,
            index,
            sizes_hash: xxhash_rust::xxh3::xxh3_128(sizes.to_byte_slice()),
            sizes_total: sizes.iter().copied().fold(0, u64::saturating_add),
            spilled: self.spill.map(|writer| writer.file()),
            is_answer: self.answer_encoder.is_some(),
            keys: None,
            memory: self.memory,
        };
        Ok((output, rows, bytes))
    }

    /// Has the next rows of a bucket begin a new batch.
    pub fn end_batch(&mut self, bucket: usize) -> Result<()> {
        self.concat_pieces(bucket)?;
        let open = &mut self.buckets[bucket];
        (open.batch_rows, open.batch_bytes, open.is_split) = (0, 0, false);
        Ok(())
    }

    fn concat_pieces(&mut self, bucket: usize) -> Result<()> {
        let open = &mut self.buckets[bucket];
        if open.pieces.is_empty() {
            return Ok(());
        }
        let pieces = std::mem::take(&mut open.pieces);
        let piece_bytes = std::mem::take(&mut open.piece_bytes);
        let rows =
            if self.packs { concat_batches(&self.schema, &pieces) } else { concat_compacted(&self.schema, &pieces) };
        let rows = rows.map_err(|error| Error::bug(format!("putting batches of an output together: {error}")))?;
        open.bucket.rows += rows.num_rows() as u64;
        open.bucket.bytes += piece_bytes as u64;
        let unpacked_bytes = if self.packs { piece_bytes } else { rows.get_array_memory_size() };
        open.memory_bytes += unpacked_bytes as u64;
        let part = BatchPart { rows, starts_batch: !open.is_split };
        let (part, bytes) = if self.packs { KeptPart::packed(&part)? } else { (KeptPart::Rows(part), unpacked_bytes) };
        open.bucket.parts.push(part);
        open.is_split = true;
        self.memory.shrink(piece_bytes as u64);
        self.memory.grow(bytes as u64);
        Ok(())
    }

    /// Moves everything that is in memory to the spill file.
    fn spill(&mut self) -> Result<()> {
        for bucket in 0..self.buckets.len() {
            self.concat_pieces(bucket)?;
            let open = &mut self.buckets[bucket];
            for part in std::mem::take(&mut open.bucket.parts) {
                let writer = self.spill_dir.writer_in(&mut self.spill)?;
                let frames = match &mut self.answer_encoder {
                    Some(encoder) => encoder.encode(&part.read(&self.schema)?.rows)?,
                    None => frames_of(part.encode(true)?),
                };
                for frame in frames {
                    open.bucket.spans.push(writer.append(&frame)?);
                }
            }
        }
        self.memory.clear();
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use arrow::array::{ArrayRef, StringViewArray};
    use arrow::datatypes::{DataType, Field, Schema};
    use shoal_types::PeerId;

    use super::*;

    #[test]
    fn rows_for_many_buckets_spill_before_a_bucket_has_a_batch() {
        const BUCKETS: usize = 100;
        const LINE_BYTES: usize = 1000;
        let dir = tempfile::tempdir().unwrap();
        let spill_dir = Arc::new(SpillDir::new(dir.path().join("outputs"), PeerId::from_bytes([1; 32])).unwrap());
        let schema = Arc::new(Schema::new(vec![Field::new("line", DataType::Utf8View, false)]));
        let outputs = Arc::new(TaskOutputs::new(1 << 20));
        let mut writer = BucketWriter::new(Arc::clone(&schema), BUCKETS, outputs, spill_dir);

        let lines: Vec<String> = (0..BUCKETS * 10).map(|n| format!("{n:0>LINE_BYTES$}")).collect();
        let lines: ArrayRef = Arc::new(StringViewArray::from_iter_values(&lines));
        let batch = RecordBatch::try_new(schema, vec![lines]).unwrap();
        for _ in 0..40 {
            for bucket in 0..BUCKETS {
                writer.push(bucket, batch.slice(bucket * 10, 10)).unwrap();
                assert!(writer.memory.bytes() < SPILL_BYTES_MIN + (1 << 20));
            }
        }
        let (output, rows, _) = writer.finish().unwrap();
        assert_eq!(rows, [400; BUCKETS]);
        assert!(output.spilled.is_some());
        assert!(output.buckets.iter().all(|bucket| !bucket.spans.is_empty() && bucket.parts.is_empty()));
    }
}
