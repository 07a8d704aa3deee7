//! Asks a program only about those portions of rows whose answer is not kept.

use std::sync::Arc;

use arrow::array::{RecordBatch, RecordBatchOptions};
use arrow::buffer::Buffer;
use arrow::datatypes::{Schema, SchemaRef};
use arrow::ipc::reader::StreamDecoder;
use bytes::Bytes;
use datafusion::common::Result as DfResult;
use datafusion::execution::SendableRecordBatchStream;
use futures::{StreamExt, TryStreamExt, stream};
use shoal_arrow::error::external;

use super::pieces::Out;
use super::portions::{PortionReader, encode};
use super::reuse::KeptResults;
use super::rows::{RowSink, answer_of, has_idle_process_ended};
use super::spool::Spool;
use super::{ProgramRunner, ProgramStep, StepOutput};

/// An answer with this key in its schema's metadata is not kept: the program has failed on some rows.
const FAILED_ROWS: &str = "failed_rows";

/// The key for what a function has printed. A function that was not called has printed nothing.
const PRINTED: &str = "printed";

/// Runs a step over one partition of its input. Each answer is kept before the next portion is begun.
pub(super) async fn run(
    step: &ProgramStep,
    runner: &ProgramRunner,
    partition: usize,
    input: SendableRecordBatchStream,
    kept: &mut KeptResults<'_>,
    out: Out,
) -> DfResult<()> {
    let mut portions = PortionReader::new(input, runner.io.terms().rows_per_task);
    let (mut sink, mut schema) = (RowSink::new(&step.output, partition, out), None);
    // Without rows, the program still tells its columns.
    let mut next = portions.next().await?.or_else(|| Some(portions.empty()));
    while let Some(portion) = next {
        let request = encode(&portion)?;
        let key = kept.key(&[&request]);
        let found = kept.find(key).await;
        let is_reused = found.is_some();
        let answer = match found {
            Some(answer) => answer,
            None => ask(step, runner, partition, request, kept).await?,
        };
        schema = pass_on(&answer, is_reused, &mut sink).await?;
        if schema.as_ref().is_some_and(|schema| schema.metadata().contains_key(FAILED_ROWS)) {
            kept.report.warn("results with failed rows are not kept for reuse");
        } else if !is_reused {
            kept.keep(key, &answer).await?;
        }
        kept.count("rows", portion.num_rows(), is_reused);
        next = portions.next().await?;
    }
    // Streams have told their columns with each answer.
    sink.finish(schema.filter(|_| step.output == StepOutput::Parquet)).await
}

async fn ask(
    step: &ProgramStep,
    runner: &ProgramRunner,
    partition: usize,
    request: Bytes,
    kept: &KeptResults<'_>,
) -> DfResult<Spool> {
    let answer = |is_fresh| answer_of(step, runner, partition, stream::iter([Ok(request.clone())]).boxed(), is_fresh);
    match kept.spool().fill(answer(false)?, |_| ()).await {
        Err(error) if has_idle_process_ended(&error) => kept.spool().fill(answer(true)?, |_| ()).await,
        outcome => outcome,
    }
}

/// Gives the rows of an answer to the sink, and returns their schema.
async fn pass_on(answer: &Spool, is_reused: bool, sink: &mut RowSink) -> DfResult<Option<SchemaRef>> {
    let shown = |schema: SchemaRef| {
        let mut metadata = schema.metadata().clone();
        if is_reused {
            metadata.remove(PRINTED);
        }
        Arc::new(Schema::new_with_metadata(schema.fields().clone(), metadata))
    };
    let (mut pieces, mut decoder) = (answer.read()?, StreamDecoder::new());
    while let Some(piece) = pieces.try_next().await.map_err(external)? {
        let mut piece = Buffer::from(piece);
        while !piece.is_empty() {
            if let Some(batch) = decoder.decode(&mut piece)? {
                let (schema, columns, rows) = batch.into_parts();
                let options = RecordBatchOptions::new().with_row_count(Some(rows));
                sink.push(RecordBatch::try_new_with_options(shown(schema), columns, &options)?).await?;
            }
        }
    }
    let schema = decoder.schema().map(shown);
    sink.end_answer(schema.as_ref()).await?;
    Ok(schema)
}
