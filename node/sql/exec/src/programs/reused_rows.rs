//! Asks a program only about those portions of rows whose answer is not kept.

use bytes::Bytes;
use datafusion::common::Result as DfResult;
use datafusion::execution::SendableRecordBatchStream;
use futures::{StreamExt, stream};

use super::parquet_portions::{self, ParquetJoiner};
use super::pieces::Out;
use super::portions::{PortionReader, encode};
use super::reuse::KeptResults;
use super::rows::{RowSink, answer_of, has_idle_process_ended};
use super::spool::Spool;
use super::spooled_rows::SpooledRows;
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
    let mut joiner = (step.output == StepOutput::Parquet).then(|| ParquetJoiner::new(partition, out.clone()));
    // Without rows, the program still tells its columns.
    let mut next = portions.next().await?.or_else(|| Some(portions.empty()));
    while let Some(portion) = next {
        let request = encode(&portion)?;
        let key = kept.key(&[&request]);
        let found = kept.find(key).await;
        let is_reused = found.is_some();
        let result = match found {
            Some(result) => result,
            None => {
                let answer = ask(step, runner, partition, request, kept).await?;
                let mut rows = SpooledRows::open(&answer).await?;
                let has_failed_rows = rows.remove_metadata(FAILED_ROWS);
                let result =
                    if joiner.is_some() { parquet_portions::encode(rows, kept.spool()).await? } else { answer };
                if has_failed_rows {
                    kept.report.warn("results with failed rows are not kept for reuse");
                } else {
                    kept.keep(key, &result).await?;
                }
                result
            }
        };
        match &mut joiner {
            Some(joiner) => joiner.push(result.to_bytes().await?).await?,
            None => pass_on(&result, is_reused, RowSink::new(&step.output, partition, out.clone())).await?,
        }
        kept.count("rows", portion.num_rows(), is_reused);
        next = portions.next().await?;
    }
    match joiner {
        Some(joiner) => joiner.finish().await,
        None => Ok(()),
    }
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

/// Gives the rows of an answer to a sink of their own: the next answer may have other columns.
async fn pass_on(answer: &Spool, is_reused: bool, mut sink: RowSink) -> DfResult<()> {
    let mut rows = SpooledRows::open(answer).await?;
    if is_reused {
        rows.remove_metadata(PRINTED);
    }
    while let Some(batch) = rows.next().await? {
        sink.push(batch).await?;
    }
    sink.finish(Some(rows.schema)).await
}
