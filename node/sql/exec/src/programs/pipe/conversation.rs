//! Sends one partition to a program, and reads its answer at the same time.

use std::collections::VecDeque;
use std::sync::Arc;

use arrow::array::{ArrayRef, BooleanArray, RecordBatch, RecordBatchOptions};
use arrow::buffer::Buffer;
use arrow::compute::{CastOptions, cast_with_options};
use arrow::datatypes::{DataType, Field, Schema, SchemaRef};
use arrow::ipc::reader::StreamDecoder;
use arrow::ipc::writer::StreamWriter;
use arrow::row::{OwnedRow, RowConverter, SortField};
use bytes::Bytes;
use datafusion::common::{DataFusionError, Result as DfResult};
use datafusion::execution::SendableRecordBatchStream;
use futures::{StreamExt, TryStreamExt, stream};
use parking_lot::{Mutex, MutexGuard};
use shoal_arrow::error::external;
use shoal_ports::{ByteStream, Program};
use shoal_types::{Error, ProgramLimits, Result};
use tokio::sync::mpsc;

use super::{Pipe, PipeMode};
use crate::operators::{plain_batches, plain_schema};
use crate::programs::ProgramRunner;
use crate::programs::arrow_end::ArrowEnd;
use crate::programs::pieces::{Out, channel, send};

/// A program may read so many rows ahead of its answer, while the operator keeps their other columns.
const WAITING_ROWS_MAX: usize = 4 << 20;

/// With this key in the metadata of its schema, a program may answer one batch with several.
const IN_PARTS: &str = "shoal.in_parts";

type ToProgram = mpsc::Sender<Result<Bytes>>;

pub(super) struct Conversation {
    pub pipe: Arc<Pipe>,
    pub sent: Vec<usize>,
    /// That of the operator's output.
    pub schema: SchemaRef,
    pub out: Out,
    /// Batches that were sent and are not yet answered.
    pub waiting: Mutex<VecDeque<RecordBatch>>,
}

impl Conversation {
    pub(super) async fn run(
        &self,
        runner: &ProgramRunner,
        partition: usize,
        input: SendableRecordBatchStream,
    ) -> DfResult<()> {
        let (to_program, answer) = self.begin(runner, partition).await?;
        tokio::try_join!(self.feed(input, to_program), self.read(answer))?;
        if self.waiting().is_empty() { Ok(()) } else { Err(self.bad_answer("rows are missing")) }
    }

    /// Sends the request, and waits for a first sign of life. So no row is lost to a process that ended while idle.
    async fn begin(&self, runner: &ProgramRunner, partition: usize) -> DfResult<(ToProgram, ByteStream)> {
        let mut is_fresh = false;
        loop {
            let (to_program, rows) = channel();
            let input = stream::iter([Ok(self.pipe.request.clone())]).chain(rows).boxed();
            let mut end = ArrowEnd::default();
            let is_whole = Box::new(move |bytes: &[u8]| end.push(bytes));
            let program = self.program(runner, partition);
            let needs = self.pipe.needs.or(&runner.io.terms().needs);
            let mut answer = runner.programs()?.ask(program, needs, is_fresh, Arc::clone(&runner.io), input, is_whole);
            match answer.next().await {
                Some(Err(Error::NotReady { .. })) if !is_fresh => is_fresh = true,
                Some(Err(error)) => return Err(self.failure(error)),
                first => return Ok((to_program, stream::iter(first).chain(answer).boxed())),
            }
        }
    }

    fn program(&self, runner: &ProgramRunner, partition: usize) -> Program {
        let inherit = |name: &String| Some((format!("PEER_{name}"), std::env::var(name).ok()?));
        let inherited = self.pipe.inherited.iter().filter_map(inherit);
        Program {
            job: runner.output.task.job,
            command: self.pipe.command.clone(),
            files: Vec::new(),
            limits: ProgramLimits::default(),
            environment: self.pipe.environment.iter().cloned().chain(inherited).collect(),
            role: self.pipe.title.clone(),
            reads: format!("partition {partition}"),
        }
    }

    async fn feed(&self, mut input: SendableRecordBatchStream, to_program: ToProgram) -> DfResult<()> {
        let mut fields = input.schema().project(&self.sent)?.fields().to_vec();
        let mut starts = None;
        if let PipeMode::Groups { keys } = self.pipe.mode {
            let keys = fields.iter().take(keys).map(|key| SortField::new(key.data_type().clone())).collect();
            starts = Some(GroupStarts::new(keys)?);
            fields.push(Arc::new(Field::new("starts_group", DataType::Boolean, false)));
        }
        let schema = Arc::new(Schema::new(fields));
        let plain = plain_schema(&schema, true);
        let mut writer = StreamWriter::try_new(Vec::new(), &plain)?;
        while let Some(batch) = input.try_next().await? {
            let mut columns = batch.project(&self.sent)?.columns().to_vec();
            if let Some(starts) = &mut starts {
                columns.push(starts.find(&columns, batch.num_rows())?);
            }
            let mut offset = 0;
            for part in plain_batches(batch_of(&schema, columns, batch.num_rows())?, &plain)? {
                if part.num_rows() > 0 {
                    self.keep(batch.slice(offset, part.num_rows()))?;
                    writer.write(&part)?;
                }
                offset += part.num_rows();
            }
            // A program that has ended says why in its answer.
            if to_program.send(Ok(std::mem::take(writer.get_mut()).into())).await.is_err() {
                return Ok(());
            }
        }
        let _ = to_program.send(Ok(writer.into_inner()?.into())).await;
        Ok(())
    }

    /// Keeps a batch until its new columns come.
    fn keep(&self, batch: RecordBatch) -> DfResult<()> {
        if self.pipe.mode != PipeMode::Columns {
            return Ok(());
        }
        let mut waiting = self.waiting();
        waiting.push_back(batch);
        if waiting.iter().map(RecordBatch::num_rows).sum::<usize>() <= WAITING_ROWS_MAX {
            return Ok(());
        }
        let what = format!("{} has read more than {WAITING_ROWS_MAX} rows without answering them", self.pipe.title);
        Err(external(Error::invalid(what, "answer each batch before reading on")))
    }

    async fn read(&self, mut answer: ByteStream) -> DfResult<()> {
        let mut decoder = StreamDecoder::new();
        while let Some(piece) = answer.next().await {
            let mut piece = Buffer::from(piece.map_err(|error| self.failure(error))?);
            while !piece.is_empty() {
                if let Some(batch) = decoder.decode(&mut piece).map_err(|error| self.bad_answer(error))? {
                    send(&self.out, self.output(&batch)?).await?;
                }
            }
        }
        Ok(())
    }

    fn output(&self, answer: &RecordBatch) -> DfResult<RecordBatch> {
        let asked = self.take_answered(answer);
        let mut columns = asked.map(|asked| asked.columns().to_vec()).unwrap_or_default();
        let options = CastOptions { safe: false, ..CastOptions::default() };
        for (column, field) in answer.columns().iter().zip(self.schema.fields().iter().skip(columns.len())) {
            columns
                .push(cast_with_options(column, field.data_type(), &options).map_err(|error| self.bad_answer(error))?);
        }
        batch_of(&self.schema, columns, answer.num_rows()).map_err(|error| self.bad_answer(error.strip_backtrace()))
    }

    fn take_answered(&self, answer: &RecordBatch) -> Option<RecordBatch> {
        let mut waiting = self.waiting();
        let (asked, rows) = (waiting.pop_front()?, answer.num_rows());
        if rows >= asked.num_rows() || !answer.schema_ref().metadata().contains_key(IN_PARTS) {
            return Some(asked);
        }
        waiting.push_front(asked.slice(rows, asked.num_rows() - rows));
        Some(asked.slice(0, rows))
    }

    fn waiting(&self) -> MutexGuard<'_, VecDeque<RecordBatch>> {
        self.waiting.lock()
    }

    fn failure(&self, error: Error) -> DataFusionError {
        let text = error.to_string();
        external(text.find(&self.pipe.error_mark).map_or(error, |start| Error::task_failed(&text[start..], "")))
    }

    fn bad_answer(&self, why: impl std::fmt::Display) -> DataFusionError {
        let Pipe { error_mark, title, .. } = &*self.pipe;
        external(Error::task_failed(format!("{error_mark}The answer of {title} is not what was declared: {why}"), ""))
    }
}

/// Finds the first row of each group among sorted rows.
struct GroupStarts {
    keys: usize,
    converter: RowConverter,
    /// The keys of the last row so far. `None` before the first, and `Some(None)` if there are no keys.
    last: Option<Option<OwnedRow>>,
}

impl GroupStarts {
    fn new(keys: Vec<SortField>) -> DfResult<Self> {
        Ok(Self { keys: keys.len(), converter: RowConverter::new(keys)?, last: None })
    }

    fn find(&mut self, columns: &[ArrayRef], rows: usize) -> DfResult<ArrayRef> {
        let keys = (self.keys > 0).then(|| self.converter.convert_columns(&columns[..self.keys])).transpose()?;
        let mut last = self.last.as_ref().map(|last| last.as_ref().map(OwnedRow::row));
        let mut starts = Vec::with_capacity(rows);
        for at in 0..rows {
            let key = keys.as_ref().map(|keys| keys.row(at));
            starts.push(last.replace(key) != Some(key));
        }
        self.last = last.map(|last| last.map(|row| row.owned()));
        Ok(Arc::new(BooleanArray::from(starts)))
    }
}

fn batch_of(schema: &SchemaRef, columns: Vec<ArrayRef>, rows: usize) -> DfResult<RecordBatch> {
    let options = RecordBatchOptions::new().with_row_count(Some(rows));
    Ok(RecordBatch::try_new_with_options(Arc::clone(schema), columns, &options)?)
}
