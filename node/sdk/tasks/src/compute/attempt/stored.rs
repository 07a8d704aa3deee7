//! The steps that only jobs with stored values or stored results have.

use bytes::Bytes;
use shoal_types::{Error, Fingerprint, Result};

use super::Attempt;
use crate::body::TaskInput;
use crate::compute::Finished;
use crate::fragment::Sink;
use crate::run::Run;
use crate::stored_values::ChunkRange;
use crate::task::TaskIdentity;

impl Attempt {
    pub(super) async fn read_values(&mut self, ranges: Vec<ChunkRange>) -> Result<Bytes> {
        let mut records = Vec::new();
        for ChunkRange { chunk, start, end } in ranges {
            let (bytes, is_local) = self.io.read_chunk(chunk, Some((start, end))).await?;
            match is_local {
                true => self.traffic.scanned_local_bytes += bytes.len() as u64,
                false => self.traffic.scanned_remote_bytes += bytes.len() as u64,
            }
            records.extend_from_slice(&bytes);
        }
        Ok(records.into())
    }

    /// One hash bucket is a fair sample of all keys, so only the first task has work.
    pub(super) async fn sample_keys(&mut self, task: &TaskIdentity, ranges: u32) -> Result<Finished> {
        if self.spec.output.task.partition > 0 {
            return self.output_of::<()>(Vec::new()).await;
        }
        let runs = self.fetch_runs(&self.shared.new_store()).await?;
        self.compute(task, TaskInput::Sample { runs, ranges: ranges as usize }, &Sink::NextStage).await
    }

    pub(super) async fn reduce_into_ranges(&mut self, task: &TaskIdentity) -> Result<Finished> {
        let scratch = self.shared.new_store();
        let runs = self.fetch_inputs(0..1, self.spec.output.task.partition, &scratch).await?;
        let bounds = self.fetch_inputs(1..2, 0, &scratch).await?;
        self.compute(task, TaskInput::Runs { runs, bounds, scratch }, &Sink::NextStage).await
    }

    /// Writes JSON lines into the bucket of the file that this task shares with its neighbours.
    pub(super) async fn write_lines(&self, task: &TaskIdentity, input: TaskInput, tasks: u32) -> Result<Finished> {
        let (mut buckets, mut report) = self.call(task, input, self.store.clone(), true).await?;
        let file = self.spec.output.task.partition as usize * buckets.len() / tasks as usize;
        buckets.swap(0, file);
        report.rows.swap(0, file);
        report.bytes.swap(0, file);
        // The lines have one reader, so a repeat with other values does no harm.
        report.fingerprint = Fingerprint::default();
        Ok((buckets, report))
    }

    pub(super) async fn concatenate(&mut self, sink: &Sink) -> Result<Finished> {
        let Sink::Folder(to) = sink else { return Err(Error::bug("lines are concatenated only for a folder")) };
        let lines: Run = self.fetch_runs(&self.shared.new_store()).await?.into_iter().collect();
        self.store_lines(lines, to).await
    }
}
