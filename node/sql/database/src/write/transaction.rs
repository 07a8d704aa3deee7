//! One attempt at a write.

use std::pin::pin;

use arrow::array::RecordBatch;
use bytes::Bytes;
use datafusion::execution::SendableRecordBatchStream;
use futures::{SinkExt, StreamExt, TryStreamExt, stream};
use shoal_arrow::batches::BatchStream;
use shoal_arrow::error::execution_error;
use shoal_types::Result;

use super::encode::encode_rows;
use super::receipts::Receipts;
use super::{IfTableExists, PlannedWrite};
use crate::Databases;
use crate::connection::{Connection, Fault};
use crate::quoting::quote_text;

impl PlannedWrite {
    /// Makes the write unless another attempt has, and returns the statement's answer.
    pub(super) async fn run(&self, databases: &Databases, mut input: SendableRecordBatchStream) -> Result<RecordBatch> {
        // No lock is held while the query computes its first rows.
        let input = match input.next().await {
            Some(first) => stream::iter([first]).chain(input).boxed(),
            None => stream::empty().boxed(),
        };
        let connection = databases.connect(&self.request.url.server).await?;
        let rows = self.write_uncommitted(&connection, input).await.map_err(|fault| connection.explain(fault))?;
        match connection.run("COMMIT").await {
            Ok(()) => self.request.answer(rows),
            // A deferred constraint has rolled the transaction back.
            Err(fault) if fault.code().is_some_and(|it| it.code().starts_with("23")) => Err(connection.explain(fault)),
            Err(fault) => Err(connection.explain(fault).after_write()),
        }
    }

    async fn write_uncommitted(&self, connection: &Connection, input: BatchStream) -> Result<i64, Fault> {
        let (target, receipts) = (&self.target, Receipts::beside(&self.target));
        receipts.create_if_missing(connection).await?;
        if let Some(rows) = receipts.begin(connection, &self.id).await? {
            return Ok(rows);
        }
        let is_missing = target.claim_if_missing(connection).await?;
        match &self.request.if_exists {
            _ if is_missing => target.create(connection, &self.columns).await?,
            IfTableExists::Fail(error) => return Err(error.clone().into()),
            IfTableExists::Skip => return Ok(0),
            IfTableExists::Append => {}
            IfTableExists::Overwrite => target.delete_rows(connection).await?,
            IfTableExists::Replace => {
                connection.run(&format!("DROP TABLE {target}")).await?;
                target.create(connection, &self.columns).await?;
            }
        }
        let rows = self.copy_rows(connection, input).await?;
        receipts.add(connection, &self.id, rows).await.map(|()| rows)
    }

    async fn copy_rows(&self, connection: &Connection, mut input: BatchStream) -> Result<i64, Fault> {
        let zone = self.request.zone.as_deref();
        if let Some(zone) = zone {
            // The server counts the offset in a plain text westwards.
            let kind = if zone.starts_with(['+', '-']) { "INTERVAL" } else { "" };
            connection.run(&format!("SET LOCAL TIME ZONE {kind} {}", quote_text(zone))).await?;
        }
        let (columns, types) = self.target.match_columns(connection, &self.columns).await?;
        let statement = format!("COPY {} ({columns}) FROM STDIN", self.target);
        let mut copy = pin!(connection.client.copy_in::<_, Bytes>(&statement).await?);
        while let Some(batch) = input.try_next().await.map_err(|error| execution_error(error, "the query"))? {
            let mut rows = 0..batch.num_rows();
            while !rows.is_empty() {
                copy.send(encode_rows(&batch, &mut rows, &types, zone)?).await?;
            }
        }
        Ok(copy.finish().await?.cast_signed())
    }
}
