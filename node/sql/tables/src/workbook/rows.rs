//! Turns the rows of a sheet into batches.

use std::collections::HashMap;
use std::ops::ControlFlow;
use std::sync::Arc;

use arrow::array::{
    ArrayRef, BooleanArray, Date32Array, Float64Array, Int64Array, RecordBatch, RecordBatchOptions, StringViewArray,
};
use arrow::compute::cast;
use arrow::datatypes::{DataType, SchemaRef};
use arrow::error::ArrowError;
use futures::stream::{self, StreamExt};
use futures::{FutureExt, future};
use shoal_arrow::batches::{BATCH_ROWS, BatchStream};
use shoal_arrow::error::external;
use tokio::sync::mpsc;

use super::SheetRegion;
use super::cell::Cell;
use super::sheet::{Row, Workbook, with_bytes};
use crate::snapshot::{FileSnapshot, SnapshotStore};

/// A batch ends early once its cells take this many bytes.
const BATCH_BYTES_MAX: usize = 8 << 20;

const DAY_MICROSECONDS: i64 = 86_400_000_000;

/// Reads a region as the columns of `schema`. Those that it lacks are NULL.
pub(crate) fn read_region(
    store: Arc<SnapshotStore>,
    snapshot: Arc<FileSnapshot>,
    region: SheetRegion,
    schema: SchemaRef,
) -> BatchStream {
    let (sender, mut receiver) = mpsc::channel(1);
    let parse = move |bytes| {
        let mut batch = BatchBuilder::new(&region, schema);
        // A closed channel means that the scan was dropped.
        let send = |batch: &mut BatchBuilder<'_>| sender.blocking_send(batch.finish().map_err(Into::into)).is_ok();
        Workbook::open(bytes, true)?.rows(&region.sheet, &region.cells, |_, row| {
            batch.push(row);
            if !batch.is_full() || send(&mut batch) { ControlFlow::Continue(()) } else { ControlFlow::Break(()) }
        })?;
        if batch.rows > 0 {
            send(&mut batch);
        }
        Ok(())
    };
    let parsed = async move { with_bytes(&store, &snapshot, parse).await };
    let failure =
        parsed.into_stream().filter_map(|parsed| future::ready(parsed.err().map(|error| Err(external(error)))));
    stream::select(stream::poll_fn(move |context| receiver.poll_recv(context)), failure).boxed()
}

struct BatchBuilder<'a> {
    region: &'a SheetRegion,
    schema: SchemaRef,
    /// The output column of each wanted column of the sheet.
    outputs: HashMap<u32, usize>,
    columns: Vec<Vec<Option<Cell>>>,
    rows: usize,
    bytes: usize,
}

impl<'a> BatchBuilder<'a> {
    fn new(region: &'a SheetRegion, schema: SchemaRef) -> Self {
        let names: HashMap<&String, usize> = schema.fields().iter().map(|field| field.name()).zip(0..).collect();
        let outputs = region.columns.iter().filter_map(|(name, at)| Some((*at, *names.get(name)?))).collect();
        Self { region, columns: vec![Vec::new(); schema.fields().len()], schema, outputs, rows: 0, bytes: 0 }
    }

    fn push(&mut self, row: Row) {
        self.columns.iter_mut().for_each(|column| column.push(None));
        self.bytes += self.columns.len() * size_of::<Cell>();
        for (at, cell) in row {
            let Some(output) = self.outputs.get(&at) else { continue };
            match &cell {
                Cell::Error(_) if !self.region.shows_errors => continue,
                Cell::Text(text) if self.region.nulls.contains(text) => continue,
                Cell::Text(text) => self.bytes += text.len(),
                _ => {}
            }
            self.columns[*output][self.rows] = Some(cell);
        }
        self.rows += 1;
    }

    fn is_full(&self) -> bool {
        self.rows == BATCH_ROWS || self.bytes > BATCH_BYTES_MAX
    }

    fn finish(&mut self) -> Result<RecordBatch, ArrowError> {
        let columns = self.columns.iter_mut().zip(self.schema.fields());
        let columns = columns.map(|(cells, field)| column(&std::mem::take(cells), field.data_type()));
        let columns = columns.collect::<Result<_, _>>()?;
        let options = RecordBatchOptions::new().with_row_count(Some(self.rows));
        (self.rows, self.bytes) = (0, 0);
        RecordBatch::try_new_with_options(Arc::clone(&self.schema), columns, &options)
    }
}

/// Builds a column of a type that holds all its cells, as its summary says.
fn column(cells: &[Option<Cell>], data_type: &DataType) -> Result<ArrayRef, ArrowError> {
    let cells = cells.iter().map(Option::as_ref);
    let number = |cell: Option<&Cell>| if let Some(Cell::Number(number)) = cell { Some(*number) } else { None };
    let values: ArrayRef = match data_type {
        DataType::Int64 | DataType::Float64 => Arc::new(cells.map(number).collect::<Float64Array>()),
        DataType::Boolean => Arc::new(cells.map(|cell| Some(*cell? == Cell::Bool(true))).collect::<BooleanArray>()),
        DataType::Date32 => {
            let days = |cell: Option<&Cell>| i32::try_from(cell?.microseconds()? / DAY_MICROSECONDS).ok();
            Arc::new(cells.map(days).collect::<Date32Array>())
        }
        temporal if temporal.is_temporal() => Arc::new(cells.map(|cell| cell?.microseconds()).collect::<Int64Array>()),
        _ => Arc::new(cells.map(|cell| cell.map(Cell::to_string)).collect::<StringViewArray>()),
    };
    cast(&values, data_type)
}
