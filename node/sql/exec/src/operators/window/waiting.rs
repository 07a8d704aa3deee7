//! The queue of rows whose frames are not known yet. It spills, since a frame may end with a partition of any size.

use std::collections::VecDeque;
use std::sync::Arc;

use arrow::array::RecordBatch;
use arrow::datatypes::SchemaRef;
use datafusion::common::{Result as DfResult, human_readable_size, resources_err};
use datafusion::execution::TaskContext;
use datafusion::execution::memory_pool::{MemoryConsumer, MemoryLimit, MemoryReservation};
use futures::TryStreamExt;
use shoal_arrow::batches::BatchStream;
use shoal_arrow::error::external;

use super::WindowExec;
use crate::exchange::{BATCH_BYTES_TARGET, BucketWriter, SpillDir, TaskOutputs, read_local, row_bytes};

/// So many bytes of rows, and of what functions keep, are not counted: any operator that streams holds as much.
const UNCOUNTED_BYTES: usize = 2 * BATCH_BYTES_TARGET;

/// About so much does a function keep of each waiting row. That does not spill.
const FUNCTION_ROW_BYTES: usize = 16;

/// Rows leave in the order in which they came: `first`, then `stored`, then `latest`.
pub(super) struct WaitingRows {
    first: Option<RecordBatch>,
    stored: VecDeque<BatchStream>,
    stored_bytes: usize,
    stored_bytes_max: u64,
    latest: VecDeque<RecordBatch>,
    latest_bytes: usize,
    /// `latest` is stored when it has more bytes than this.
    bytes_max: usize,
    rows: usize,
    functions: usize,
    memory: MemoryReservation,
    schema: SchemaRef,
    outputs: Arc<TaskOutputs>,
    spill_dir: Arc<SpillDir>,
}

impl WaitingRows {
    pub(super) fn new(window: &WindowExec, context: &TaskContext) -> Self {
        let bytes_max = match context.memory_pool().memory_limit() {
            MemoryLimit::Finite(bytes) => (bytes / 4).max(UNCOUNTED_BYTES),
            MemoryLimit::Infinite | MemoryLimit::Unknown => usize::MAX,
        };
        Self {
            bytes_max,
            first: None,
            stored: VecDeque::new(),
            stored_bytes: 0,
            stored_bytes_max: context.runtime_env().disk_manager.max_temp_directory_size(),
            latest: VecDeque::new(),
            latest_bytes: 0,
            rows: 0,
            functions: window.functions.len(),
            // As one that can spill, it would halve the share of the sort below it, even while no row waits.
            memory: MemoryConsumer::new("a window").register(context.memory_pool()),
            schema: window.input.schema(),
            outputs: Arc::clone(&window.outputs),
            spill_dir: Arc::clone(&window.spill_dir),
        }
    }

    pub(super) fn push(&mut self, batch: RecordBatch) -> DfResult<()> {
        self.rows += batch.num_rows();
        self.latest_bytes += row_bytes(&batch);
        self.latest.push_back(batch);
        if self.latest_bytes > self.bytes_max {
            self.store_latest()?;
        }
        self.count_memory();
        Ok(())
    }

    /// Returns the number of rows in the batch that [`pop`](Self::pop) returns next.
    pub(super) async fn first_rows(&mut self) -> DfResult<Option<usize>> {
        while self.first.is_none()
            && let Some(stored) = self.stored.front_mut()
        {
            self.first = stored.try_next().await?;
            self.stored_bytes = self.stored_bytes.saturating_sub(self.first.as_ref().map_or(0, row_bytes));
            if self.first.is_none() {
                self.stored.pop_front();
            }
        }
        if self.first.is_none() {
            self.first = self.latest.pop_front();
            self.latest_bytes -= self.first.as_ref().map_or(0, row_bytes);
        }
        Ok(self.first.as_ref().map(RecordBatch::num_rows))
    }

    pub(super) fn pop(&mut self) -> Option<RecordBatch> {
        let batch = self.first.take()?;
        self.rows -= batch.num_rows();
        self.count_memory();
        Some(batch)
    }

    /// The count has a limit, so that the other operators of the task keep their memory.
    fn count_memory(&self) {
        let function_bytes = (self.rows * self.functions * FUNCTION_ROW_BYTES).min(self.bytes_max);
        self.memory.resize((self.latest_bytes + function_bytes).saturating_sub(2 * UNCOUNTED_BYTES));
    }

    fn store_latest(&mut self) -> DfResult<()> {
        self.stored_bytes += self.latest_bytes;
        if self.stored_bytes as u64 > self.stored_bytes_max {
            let most = human_readable_size(self.stored_bytes_max as usize);
            return resources_err!("a window has more than the {most} that a task may spill");
        }
        let (outputs, spill_dir) = (Arc::clone(&self.outputs), Arc::clone(&self.spill_dir));
        let mut writer = BucketWriter::new(Arc::clone(&self.schema), 1, outputs, spill_dir);
        self.latest.drain(..).try_for_each(|batch| writer.push(0, batch)).map_err(external)?;
        let (output, ..) = writer.finish().map_err(external)?;
        self.stored.push_back(read_local(Arc::new(output), 0, &self.schema)?);
        self.latest_bytes = 0;
        Ok(())
    }
}
