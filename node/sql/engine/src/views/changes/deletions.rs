//! The changes that delete the rows of a source, up to an append.

use std::sync::Arc;

use arrow::array::{ArrayRef, BooleanArray, RecordBatch, new_null_array};
use futures::channel::mpsc::Sender;
use futures::{SinkExt, TryStreamExt};
use shoal_ports::{Rows, StepIo};
use shoal_types::{Live, Result};

use super::KnownRows;
use crate::planner::live::blocks::{RowsWriter, failed};
use crate::planner::live::facts::logged_columns;
use crate::planner::live::snapshot::WantedRows;
use crate::task::WorkerContext;
use crate::views::step::Stepper;

/// One append takes about so many bytes of deletions.
const APPEND_BYTES: usize = 8 << 20;

/// Sends the deletions an append at a time. Whoever drops the receiver cancels this too.
pub(crate) async fn send_deletions(
    worker: &WorkerContext,
    name: &str,
    source: &Live,
    (up_to, known): (u64, Option<&KnownRows>),
    io: &dyn StepIo,
    mut appends: Sender<Rows>,
) -> Result<()> {
    let schema = logged_columns(&source.definition)?;
    let (stepper, mut writer) = (Stepper::new(worker, io, name, source)?, RowsWriter::new(&schema)?);
    let mut batches = Box::pin(stepper.run(&stepper.own_log(), WantedRows::Unchanged { since: up_to })).await?;
    while let Some(mut rows) = batches.try_next().await? {
        if let Some(known) = known {
            rows = known.unconfirmed(&rows)?;
        }
        if writer.bytes() >= APPEND_BYTES {
            _ = appends.send(std::mem::replace(&mut writer, RowsWriter::new(&schema)?).finish()?).await;
        }
        let mut columns: Vec<ArrayRef> = vec![Arc::new(BooleanArray::from(vec![true; rows.num_rows()]))];
        for field in schema.fields().iter().skip(1) {
            let key = rows.column_by_name(field.name()).cloned();
            columns.push(key.unwrap_or_else(|| new_null_array(field.data_type(), rows.num_rows())));
        }
        let names = schema.fields().iter().map(|field| field.name());
        writer.push(RecordBatch::try_from_iter(names.zip(columns)).map_err(failed)?)?;
    }
    _ = appends.send(writer.finish()?).await;
    Ok(())
}
