//! The one task of a reused answer.

use std::sync::Arc;

use bytes::Bytes;
use shoal_arrow::answer_reader::AnswerReader;
use shoal_arrow::fingerprint::Fingerprinter;
use shoal_exec::exchange::BucketWriter;
use shoal_types::{Error, Result, TaskReport};

use super::TaskRunner;

impl TaskRunner {
    /// Makes kept frames the task's output. Their batches stay as they are: a client that has lost its peer goes on
    /// within the bytes of the answer, whether that is reused or computed.
    pub(super) fn replay(&self, frames: &[Bytes]) -> Result<TaskReport> {
        let (mut reader, mut frames) = (AnswerReader::new(), frames.iter().cloned());
        let schema = loop {
            reader.push(frames.next().ok_or_else(|| Error::bug("a kept answer has no schema"))?)?;
            if let Some(schema) = reader.schema() {
                break schema;
            }
        };
        let (outputs, spill_dir) = (Arc::clone(&self.worker.outputs), Arc::clone(&self.worker.spill_dir));
        let mut writer = BucketWriter::new(schema, 1, outputs, spill_dir).for_answer()?;
        let mut fingerprinter = Fingerprinter::default();
        for frame in frames {
            if let Some(batch) = reader.push(frame)? {
                fingerprinter.add(&batch)?;
                writer.push(0, batch)?;
                writer.end_batch(0)?;
            }
        }
        reader.finish()?;
        let (output, rows, bytes) = writer.finish()?;
        self.worker.outputs.put(self.task.output, output);
        Ok(TaskReport { rows, bytes, fingerprint: fingerprinter.sum, ..TaskReport::default() })
    }
}
