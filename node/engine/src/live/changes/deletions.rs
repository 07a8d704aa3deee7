//! The changes that delete every row of a source.

use std::sync::Arc;

use arrow::array::{ArrayRef, BooleanArray, RecordBatch, new_null_array};
use futures::channel::mpsc::Sender;
use futures::{SinkExt, TryStreamExt};
use shoal_ports::{Rows, StepIo};
use shoal_types::{Live, Result};

use crate::live::blocks::{RowsWriter, failed};
use crate::live::facts::logged_columns;
use crate::live::snapshot::WantedRows;
use crate::live::step::Stepper;
use crate::task::WorkerContext;

/// One append takes about so many bytes of deletions.
const APPEND_BYTES: usize = 8 << 20;

/// Sends the deletions an append at a time. Whoever drops the receiver cancels this too.
pub(crate) async fn send_deletions(
    worker: &WorkerContext,
    name: &str,
    source: &Live,
    io: &dyn StepIo,
    mut appends: Sender<Rows>,
) -> Result<()> {
    let (schema, key) = (logged_columns(&source.definition)?, source.definition.primary_key().unwrap_or_default());
    let (stepper, mut writer) = (Stepper::new(worker, io, name, source)?, RowsWriter::new(&schema)?);
    let mut batches = Box::pin(stepper.run(&stepper.own_log(), WantedRows::Read)).await?;
    while let Some(rows) = batches.try_next().await? {
        if writer.bytes() >= APPEND_BYTES {
            _ = appends.send(std::mem::replace(&mut writer, RowsWriter::new(&schema)?).finish()?).await;
        }
        let mut columns: Vec<ArrayRef> = vec![Arc::new(BooleanArray::from(vec![true; rows.num_rows()]))];
        for (at, it) in rows.columns().iter().enumerate() {
            columns.push(if key.contains(&at) { Arc::clone(it) } else { new_null_array(it.data_type(), it.len()) });
        }
        let names = schema.fields().iter().map(|field| field.name());
        writer.push(RecordBatch::try_from_iter(names.zip(columns)).map_err(failed)?)?;
    }
    _ = appends.send(writer.finish()?).await;
    Ok(())
}
