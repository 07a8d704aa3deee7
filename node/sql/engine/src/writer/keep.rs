//! Turns each partition of a query into one Arrow stream.

use std::sync::Arc;

use arrow::array::RecordBatch;
use arrow::datatypes::SchemaRef;
use arrow::ipc::CompressionType;
use arrow::ipc::writer::{IpcWriteOptions, StreamWriter};
use bytes::Bytes;
use datafusion::common::Result as DfResult;
use datafusion::execution::SendableRecordBatchStream;
use datafusion::physical_plan::ExecutionPlan;
use futures::channel::mpsc;
use futures::{SinkExt, StreamExt, TryFutureExt, TryStreamExt};
use serde::{Deserialize, Serialize};
use shoal_arrow::error::external;
use shoal_arrow::value_size::row_bytes;
use shoal_exec::operators::{plain_batches, plain_schema};
use shoal_exec::programs::ProgramRunner;
use shoal_types::{Error, wire};
use uuid::Uuid;

use crate::catalog::Catalog;
use crate::operators::arrange::has_fixed_partitions;
use crate::relations::kept_rows::{KeptId, KeptPartition, KeptStream};
use crate::writer::{WriteExec, WriteStep, gather};

/// The streams in an answer have at most so many bytes together. They become part of the plans that read them.
const INLINE_BYTES_MAX: usize = 1 << 20;

/// A larger batch is split, so that a small peer can read it.
const BATCH_BYTES_MAX: usize = 4 << 20;

/// How the tasks of a query keep their rows.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct KeepStep {
    folder: String,
    is_fixed: bool,
}

impl KeepStep {
    pub(crate) fn new(catalog: &Catalog<'_>, id: &KeptId) -> Self {
        Self { folder: catalog.kept_folder(id), is_fixed: false }
    }

    /// Puts the step on top of a plan. Two attempts name their files differently, so one task gathers the answer.
    pub(crate) fn over(
        &self,
        plan: Arc<dyn ExecutionPlan>,
        runner: Option<&Arc<ProgramRunner>>,
    ) -> DfResult<Arc<dyn ExecutionPlan>> {
        let step = WriteStep::Keep(Self { is_fixed: has_fixed_partitions(&plan), ..self.clone() });
        Ok(gather(Arc::new(WriteExec::try_new(Arc::new(step), plan, runner.cloned())?)))
    }

    /// Keeps one of so many partitions, and returns its encoded report.
    pub(crate) async fn run(
        &self,
        runner: &ProgramRunner,
        partitions: usize,
        input: SendableRecordBatchStream,
    ) -> DfResult<Bytes> {
        let mut encoder = StreamEncoder::new(input)?;
        let first = encoder.next_bytes(INLINE_BYTES_MAX / partitions).await?;
        let stream = match encoder.rows {
            0 => KeptStream::Inline(Bytes::new()),
            _ if encoder.has_ended => KeptStream::Inline(first),
            _ => KeptStream::File(store(runner, &self.folder, first, &mut encoder).await?),
        };
        let StreamEncoder { rows, bytes, .. } = encoder;
        wire::encode(&KeptPartition { rows, bytes, is_fixed: self.is_fixed, stream }).map_err(external)
    }
}

/// Stores a stream as a new file, and returns its name.
async fn store(runner: &ProgramRunner, folder: &str, first: Bytes, rest: &mut StreamEncoder) -> DfResult<String> {
    let (job, name) = (runner.output.task.job, format!("{}.arrows", Uuid::new_v4().simple()));
    let (mut body, pieces) = mpsc::channel(0);
    let stored = runner.io.store(job, folder.to_owned(), name.clone(), pieces.boxed()).map_err(external);
    let sent = async move {
        let mut piece = first;
        // If the store takes no more, it has an error of its own.
        while body.send(Ok(piece)).await.is_ok() && !rest.has_ended {
            piece = rest.next_bytes(INLINE_BYTES_MAX).await?;
        }
        Ok(())
    };
    let ((), content) = futures::future::try_join(sent, stored).await?;
    let store = runner.io.table_store().ok_or_else(|| external(Error::bug("a task has no store for tables")))?;
    store.publish(job, folder, &name, content).await.map_err(external)?;
    Ok(name)
}

struct StreamEncoder {
    input: SendableRecordBatchStream,
    /// Without views, whose slices would each be written with all their buffers.
    schema: SchemaRef,
    writer: StreamWriter<Vec<u8>>,
    rows: u64,
    bytes: u64,
    has_ended: bool,
}

impl StreamEncoder {
    fn new(input: SendableRecordBatchStream) -> DfResult<Self> {
        let schema = plain_schema(&input.schema(), true);
        let options = IpcWriteOptions::default().try_with_compression(Some(CompressionType::LZ4_FRAME))?;
        let writer = StreamWriter::try_new_with_options(Vec::new(), &schema, options)?;
        Ok(Self { input, schema, writer, rows: 0, bytes: 0, has_ended: false })
    }

    /// Encodes until there are rows and more than `wanted` bytes, or the input ends.
    async fn next_bytes(&mut self, wanted: usize) -> DfResult<Bytes> {
        while !self.has_ended && (self.rows == 0 || self.writer.get_ref().len() <= wanted) {
            match self.input.try_next().await? {
                Some(batch) => plain_batches(batch, &self.schema)?.iter().try_for_each(|batch| self.write(batch))?,
                None => self.writer.finish().map(|()| self.has_ended = true)?,
            }
        }
        Ok(std::mem::take(self.writer.get_mut()).into())
    }

    fn write(&mut self, batch: &RecordBatch) -> DfResult<()> {
        let (rows, bytes) = (batch.num_rows(), row_bytes(batch));
        if rows > 1 && bytes > BATCH_BYTES_MAX {
            self.write(&batch.slice(0, rows / 2))?;
            return self.write(&batch.slice(rows / 2, rows - rows / 2));
        }
        (self.rows, self.bytes) = (self.rows + rows as u64, self.bytes + bytes as u64);
        Ok(self.writer.write(batch)?)
    }
}
