//! Cuts rows into portions. A portion goes to one task, and its result is kept as one.
//!
//! A portion is a slice of one batch, and a scan's batch has rows of one file. So other files do not move its bounds.
//! Through a shuffle, each row carries the position of its portion in a last column.

use std::collections::VecDeque;
use std::sync::Arc;

use arrow::array::{AsArray, Int64Array, RecordBatch, RecordBatchOptions, UInt64Array};
use arrow::compute::{concat_batches, take_arrays};
use arrow::datatypes::{DataType, Field, Int64Type, Schema, SchemaRef};
use arrow::ipc::writer::StreamWriter;
use bytes::Bytes;
use datafusion::common::Result as DfResult;
use datafusion::execution::SendableRecordBatchStream;
use datafusion::physical_plan::stream::RecordBatchStreamAdapter;
use futures::{StreamExt, TryStreamExt};

use super::pieces::{Out, column, send};
use crate::operators::{plain_batches, plain_schema};

/// The column with the [`portion_position`] of each row.
pub const PORTION_COLUMN: &str = "__shoal_portion";

/// A number that orders portions by their partition, and then by their first row in it.
pub fn portion_position(partition: usize, row: u64) -> i64 {
    ((partition as i64) << 40) + row as i64
}

pub(super) fn count_schema() -> SchemaRef {
    Arc::new(Schema::new(vec![Field::new("rows", DataType::UInt64, false)]))
}

/// Gives one row, with the number of rows of a partition.
pub(super) async fn count(mut input: SendableRecordBatchStream, out: Out) -> DfResult<()> {
    let mut rows = 0;
    while let Some(batch) = input.try_next().await? {
        rows += batch.num_rows() as u64;
    }
    send(&out, RecordBatch::try_new(count_schema(), vec![column(UInt64Array::from(vec![rows]))])?).await
}

pub(super) fn numbered_schema(input: &Schema) -> SchemaRef {
    let position = Arc::new(Field::new(PORTION_COLUMN, DataType::Int64, false));
    Arc::new(Schema::new(input.fields().iter().cloned().chain([position]).collect::<Vec<_>>()))
}

/// Adds the positions of portions of at most so many rows.
pub(super) async fn number(
    rows: u64,
    partition: usize,
    mut input: SendableRecordBatchStream,
    out: Out,
) -> DfResult<()> {
    let (schema, mut before) = (numbered_schema(&input.schema()), 0);
    while let Some(batch) = input.try_next().await? {
        let position = |row: u64| portion_position(partition, before + row - row % rows.max(1));
        let mut columns = batch.columns().to_vec();
        columns.push(column(Int64Array::from_iter_values((0..batch.num_rows() as u64).map(position))));
        before += batch.num_rows() as u64;
        send(&out, RecordBatch::try_new(Arc::clone(&schema), columns)?).await?;
    }
    Ok(())
}

/// The rows as the program gets them.
pub(super) fn without_positions(input: SendableRecordBatchStream) -> DfResult<SendableRecordBatchStream> {
    let columns = own_columns(&input.schema());
    let schema = Arc::new(input.schema().project(&columns)?);
    Ok(Box::pin(RecordBatchStreamAdapter::new(schema, input.map(move |batch| Ok(batch?.project(&columns)?)))))
}

fn own_columns(schema: &Schema) -> Vec<usize> {
    let is_numbered = schema.fields().last().is_some_and(|field| field.name() == PORTION_COLUMN);
    (0..schema.fields().len() - usize::from(is_numbered)).collect()
}

/// Reads the portions of a task.
pub(super) struct PortionReader {
    input: futures::stream::Fuse<SendableRecordBatchStream>,
    columns: Vec<usize>,
    /// All its columns are nullable: those of a table become so with its second file.
    schema: SchemaRef,
    rows_max: usize,
    /// Slices of the last batch, each with the position that a shuffle has carried.
    slices: VecDeque<(Option<i64>, RecordBatch)>,
}

impl PortionReader {
    pub(super) fn new(input: SendableRecordBatchStream, rows_max: Option<u64>) -> Self {
        let (given, columns) = (input.schema(), own_columns(&input.schema()));
        let fields: Vec<Field> = columns.iter().map(|at| given.field(*at).clone().with_nullable(true)).collect();
        let rows_max = rows_max.map_or(usize::MAX, |rows| rows.max(1) as usize);
        Self { input: input.fuse(), columns, schema: Arc::new(Schema::new(fields)), rows_max, slices: VecDeque::new() }
    }

    pub(super) fn empty(&self) -> RecordBatch {
        RecordBatch::new_empty(Arc::clone(&self.schema))
    }

    pub(super) async fn next(&mut self) -> DfResult<Option<RecordBatch>> {
        self.fill().await?;
        let Some((position, first)) = self.slices.pop_front() else { return Ok(None) };
        let mut parts = vec![first];
        if position.is_some() {
            self.fill().await?;
            while let Some((_, part)) = self.slices.pop_front_if(|(next, _)| *next == position) {
                parts.push(part);
                self.fill().await?;
            }
        }
        Ok(Some(concat_batches(&self.schema, &parts)?))
    }

    async fn fill(&mut self) -> DfResult<()> {
        while self.slices.is_empty() {
            let Some(batch) = self.input.try_next().await? else { break };
            let positions = batch.columns().get(self.columns.len()).and_then(|it| it.as_primitive_opt::<Int64Type>());
            let (own, mut start) = (batch.project(&self.columns)?, 0);
            while start < own.num_rows() {
                let rest = positions.map(|positions| &positions.values()[start..]);
                let rows = match rest {
                    Some(rest) => rest.iter().take_while(|position| **position == rest[0]).count(),
                    None => self.rows_max.min(own.num_rows() - start),
                };
                self.slices.push_back((rest.map(|rest| rest[0]), own.slice(start, rows)));
                start += rows;
            }
        }
        Ok(())
    }
}

/// A portion as a whole Arrow stream.
pub(super) fn encode(portion: &RecordBatch) -> DfResult<Bytes> {
    // The bitmaps of a slice have bits of its neighbours. Those of a copy do not.
    let all = UInt64Array::from_iter_values(0..portion.num_rows() as u64);
    let options = RecordBatchOptions::new().with_row_count(Some(portion.num_rows()));
    let columns = take_arrays(portion.columns(), &all, None)?;
    let copy = RecordBatch::try_new_with_options(portion.schema(), columns, &options)?;
    let schema = plain_schema(&portion.schema(), true);
    let mut writer = StreamWriter::try_new(Vec::new(), &schema)?;
    for batch in plain_batches(copy, &schema)?.iter().filter(|batch| batch.num_rows() > 0) {
        writer.write(batch)?;
    }
    Ok(writer.into_inner()?.into())
}
