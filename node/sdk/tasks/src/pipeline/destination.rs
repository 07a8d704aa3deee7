//! Where the rows of a pipeline go.

use std::cell::Cell;
use std::rc::Rc;

use serde::{Deserialize, Serialize};
use shoal_columns::{BlockWriter, Column};
use shoal_types::{Result, TaskReport};

use super::cached::CacheSink;
use super::context::TaskContext;
use super::file_sink::FileSink;
use super::rows::Rows;
use super::shuffle::Buckets;
use super::table_sink::TableSink;
use crate::Value;
use crate::compute::Finished;
use crate::output::Output;
use crate::run::{Run, RunReader};

#[derive(Debug, Clone, Serialize, Deserialize)]
pub(crate) enum Destination {
    Answer,
    Files(FileSink),
    Cache(CacheSink),
    Table(TableSink),
}

impl Destination {
    /// The columns of a table with these rows; `None` for another destination.
    pub(crate) fn columns<T: Value>(&self) -> Result<Option<Column>> {
        matches!(self, Self::Table(_)).then(|| Ok(BlockWriter::new::<T>()?.columns())).transpose()
    }

    /// Takes the rows of one partition. The task's output is these rows, or receipts for what it has stored.
    pub(crate) fn write<T: Value>(&self, rows: Rows<T>, task: &Rc<TaskContext>) -> Result<Finished> {
        let store = |write: &dyn Fn(Rows<T>, &mut Output) -> Result<()>, rows: Rows<T>| {
            let count = Rc::new(Cell::new(0));
            let counted = count.clone();
            let rows = Rows::new(rows.inspect(move |_| counted.update(|count| count + 1)));
            let (runs, report) = with_output(task, |receipts| write(rows, receipts))?;
            Ok((runs, TaskReport { rows: vec![count.get()], ..report }))
        };
        match self {
            Self::Answer => Buckets::write_all(task, rows),
            Self::Files(sink) => store(&|rows, receipts| sink.write(rows, task, receipts), rows),
            Self::Table(_) => {
                store(&|rows, receipts| TableSink::staging(task.id.job).write(rows, task, receipts), rows)
            }
            Self::Cache(sink) => store(&|rows, receipts| sink.write(rows, task, receipts), rows),
        }
    }

    /// Makes the job's answer from the outputs of all partitions.
    pub(crate) fn commit(&self, outputs: Vec<Run>, task: &Rc<TaskContext>) -> Result<Finished> {
        match self {
            Self::Answer => concatenate(outputs, task),
            Self::Files(sink) => with_output(task, |answer| sink.commit(outputs, task, answer)),
            Self::Table(_) => with_output(task, |answer| TableSink::staging(task.id.job).commit(outputs, task, answer)),
            Self::Cache(sink) => with_output(task, |answer| sink.commit(outputs, task, answer)),
        }
    }
}

fn with_output(task: &TaskContext, write: impl FnOnce(&mut Output) -> Result<()>) -> Result<Finished> {
    let mut output = Output::new(&task.store, 1, false);
    write(&mut output)?;
    output.finish()
}

fn concatenate(outputs: Vec<Run>, task: &TaskContext) -> Result<Finished> {
    let mut answer = Buckets::of_task(task);
    let mut reader = RunReader::new(outputs.into_iter().collect());
    while reader.next(|record| answer.push_record(0, record))?.is_some() {
        task.check()?;
    }
    answer.finish()
}
