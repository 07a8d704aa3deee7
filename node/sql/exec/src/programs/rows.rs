//! Asks programs that take rows as an Arrow stream and answer with one.

use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

use arrow::array::{BinaryArray, RecordBatch};
use arrow::buffer::Buffer;
use arrow::datatypes::{DataType, Field, Schema, SchemaRef};
use arrow::ipc::reader::StreamDecoder;
use arrow::ipc::writer::StreamWriter;
use datafusion::common::{DataFusionError, Result as DfResult};
use datafusion::execution::SendableRecordBatchStream;
use datafusion::physical_plan::stream::RecordBatchStreamAdapter;
use futures::{StreamExt, TryStreamExt};
use parquet::arrow::ArrowWriter;
use parquet::basic::{Compression, ZstdLevel};
use parquet::file::properties::WriterProperties;
use shoal_arrow::error::{external, find_mesh_error};
use shoal_ports::ByteStream;
use shoal_types::{Error, ProgramReport, Result};
use tokio::sync::mpsc;

use super::arrow_end::ArrowEnd;
use super::pieces::{Out, PieceWriter, channel, column, send};
use super::portions::without_positions;
use super::reuse::KeptResults;
use super::step::part;
use super::{ProgramRunner, ProgramStep, StepOutput, reused_rows};
use crate::operators::{plain_batches, plain_schema};

/// Rows of an answer are put together into streams of about this many bytes.
const STREAM_BYTES_TARGET: usize = 8 << 20;

/// A column `arrow`, each value a whole Arrow IPC stream. Tasks may answer with
/// rows of different types, which one stream cannot have.
pub(super) fn streams_schema() -> SchemaRef {
    Arc::new(Schema::new(vec![Field::new("arrow", DataType::Binary, false)]))
}

/// Asks a program about one partition of its input, which may be read twice.
pub(super) async fn run(
    step: &ProgramStep,
    runner: &ProgramRunner,
    partition: usize,
    input: impl Fn() -> DfResult<SendableRecordBatchStream>,
    kept: Option<KeptResults<'_>>,
    out: Out,
) -> DfResult<()> {
    let (rows_per_task, rows) = (runner.io.terms().rows_per_task, Arc::new(AtomicU64::new(0)));
    let counted = || input().map(|input| count_rows(input, Arc::clone(&rows)));
    let mut report = ProgramReport::default();
    if let Some(mut kept) = kept {
        reused_rows::run(step, runner, partition, counted()?, &mut kept, out).await?;
        report = kept.report;
    } else {
        let input = || if rows_per_task.is_some() { without_positions(counted()?) } else { input() };
        match ask(step, runner, partition, input()?, &out, false).await {
            Err(error) if has_idle_process_ended(&error) && runner.programs.is_some() => {
                ask(step, runner, partition, input()?, &out, true).await?;
            }
            outcome => outcome?,
        }
    }
    if rows_per_task.is_some_and(|wanted| rows.load(Ordering::Relaxed) > wanted.saturating_mul(2)) {
        report.warn("tasks got more than rows_per_task: there would be too many, or the query runs as one task");
    }
    runner.io.report_programs("portions", report);
    Ok(())
}

/// Whether a request went to an idle process that has ended since its last answer.
pub(super) fn has_idle_process_ended(error: &DataFusionError) -> bool {
    matches!(find_mesh_error(error), Some(Error::NotReady { .. }))
}

/// Sends one Arrow stream to the program, and returns the one that it answers with.
pub(super) fn answer_of(
    step: &ProgramStep,
    runner: &ProgramRunner,
    partition: usize,
    request: ByteStream,
    is_fresh: bool,
) -> DfResult<ByteStream> {
    let program = runner.program(step, partition, &format!("partition {partition}"));
    let mut end = ArrowEnd::default();
    let is_whole = Box::new(move |bytes: &[u8]| end.push(bytes));
    let needs = runner.io.terms().needs.clone();
    Ok(runner.programs()?.ask(program, needs, is_fresh, runner.io.clone(), request, is_whole))
}

fn count_rows(input: SendableRecordBatchStream, rows: Arc<AtomicU64>) -> SendableRecordBatchStream {
    rows.store(0, Ordering::Relaxed);
    let count = move |batch: &RecordBatch| {
        rows.fetch_add(batch.num_rows() as u64, Ordering::Relaxed);
    };
    Box::pin(RecordBatchStreamAdapter::new(input.schema(), input.inspect_ok(count)))
}

async fn ask(
    step: &ProgramStep,
    runner: &ProgramRunner,
    partition: usize,
    input: SendableRecordBatchStream,
    out: &Out,
    is_fresh: bool,
) -> DfResult<()> {
    let (to_program, fed) = channel();
    let mut answer = answer_of(step, runner, partition, fed, is_fresh)?;
    let read = async {
        let mut sink = RowSink::new(&step.output, partition, out.clone());
        let mut decoder = StreamDecoder::new();
        while let Some(piece) = answer.next().await {
            let mut piece = Buffer::from(piece.map_err(external)?);
            while !piece.is_empty() {
                if let Some(batch) = decoder.decode(&mut piece)? {
                    sink.push(batch).await?;
                }
            }
        }
        sink.finish(decoder.schema()).await
    };
    tokio::try_join!(feed(input, to_program), read)?;
    Ok(())
}

/// Sends rows as an Arrow stream, end mark included.
async fn feed(mut input: SendableRecordBatchStream, to_program: mpsc::Sender<Result<bytes::Bytes>>) -> DfResult<()> {
    // As an answer: old libraries know neither views nor run-end encoding.
    let schema = plain_schema(&input.schema(), true);
    let mut writer = StreamWriter::try_new(Vec::new(), &schema)?;
    while let Some(batch) = input.try_next().await? {
        for batch in plain_batches(batch, &schema)? {
            writer.write(&batch)?;
        }
        if to_program.send(Ok(std::mem::take(writer.get_mut()).into())).await.is_err() {
            return Ok(());
        }
    }
    writer.finish()?;
    // The program may end before its input does.
    let _ = to_program.send(Ok(std::mem::take(writer.get_mut()).into())).await;
    Ok(())
}

/// Where the rows that a program answers with go.
pub(super) enum RowSink {
    Streams { out: Out, writer: Option<StreamWriter<Vec<u8>>>, is_begun: bool },
    Parquet { pieces: PieceWriter, writer: Option<ArrowWriter<Vec<u8>>>, partition: usize },
}

impl RowSink {
    pub(super) fn new(output: &StepOutput, partition: usize, out: Out) -> Self {
        match output {
            StepOutput::Parquet => Self::Parquet { pieces: PieceWriter::new(out), writer: None, partition },
            StepOutput::Streams | StepOutput::Records | StepOutput::Pieces(_) => {
                Self::Streams { out, writer: None, is_begun: false }
            }
        }
    }

    pub(super) async fn push(&mut self, batch: RecordBatch) -> DfResult<()> {
        if batch.num_rows() == 0 {
            return Ok(());
        }
        self.begin(&batch.schema()).await?;
        match self {
            Self::Streams { writer: Some(writer), .. } => {
                writer.write(&batch)?;
                if writer.get_ref().len() >= STREAM_BYTES_TARGET { self.end_stream().await } else { Ok(()) }
            }
            Self::Parquet { pieces, writer: Some(writer), .. } => {
                writer.write(&batch).map_err(parquet_error)?;
                pieces.push(&std::mem::take(writer.inner_mut())).await
            }
            Self::Streams { writer: None, .. } | Self::Parquet { writer: None, .. } => Ok(()),
        }
    }

    async fn begin(&mut self, schema: &SchemaRef) -> DfResult<()> {
        match self {
            Self::Streams { writer: writer @ None, .. } => *writer = Some(StreamWriter::try_new(Vec::new(), schema)?),
            Self::Parquet { pieces, writer: writer @ None, partition } => {
                pieces.begin(&part(*partition, "parquet")).await?;
                *writer = Some(parquet_writer(schema)?);
            }
            Self::Streams { .. } | Self::Parquet { .. } => {}
        }
        Ok(())
    }

    async fn end_stream(&mut self) -> DfResult<()> {
        let Self::Streams { out, writer, is_begun } = self else { return Ok(()) };
        let Some(writer) = writer.take() else { return Ok(()) };
        *is_begun = true;
        let stream = writer.into_inner()?;
        let streams = BinaryArray::from_vec(vec![&stream]);
        send(out, RecordBatch::try_new(streams_schema(), vec![column(streams)])?).await
    }

    /// Ends the answer. One without rows still tells its columns; of Parquet, only
    /// that of the first task does.
    pub(super) async fn finish(mut self, schema: Option<SchemaRef>) -> DfResult<()> {
        let needs_schema = match &self {
            Self::Streams { is_begun, .. } => !is_begun,
            Self::Parquet { partition, .. } => *partition == 0,
        };
        if let Some(schema) = schema.filter(|_| needs_schema) {
            self.begin(&schema).await?;
        }
        match &mut self {
            Self::Streams { .. } => self.end_stream().await,
            Self::Parquet { pieces, writer, .. } => {
                if let Some(writer) = writer.take() {
                    pieces.push(&writer.into_inner().map_err(parquet_error)?).await?;
                }
                pieces.flush().await
            }
        }
    }
}

pub(super) fn parquet_writer(schema: &SchemaRef) -> DfResult<ArrowWriter<Vec<u8>>> {
    let properties = WriterProperties::builder().set_compression(Compression::ZSTD(ZstdLevel::default())).build();
    ArrowWriter::try_new(Vec::new(), Arc::clone(schema), Some(properties)).map_err(parquet_error)
}

pub(super) fn parquet_error(error: parquet::errors::ParquetError) -> DataFusionError {
    external(Error::invalid(format!("the rows of a program cannot be stored as Parquet: {error}"), ""))
}
