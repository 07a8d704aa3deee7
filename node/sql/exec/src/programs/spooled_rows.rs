//! Reads the Arrow stream in a spool, batch by batch.

use std::sync::Arc;

use arrow::array::{RecordBatch, RecordBatchOptions};
use arrow::buffer::Buffer;
use arrow::datatypes::{Schema, SchemaRef};
use arrow::ipc::reader::StreamDecoder;
use datafusion::common::Result as DfResult;
use futures::TryStreamExt;
use shoal_arrow::error::external;
use shoal_ports::ByteStream;

use super::spool::Spool;

/// The rows of a program's answer. Their spool must outlive this.
pub(super) struct SpooledRows {
    pub(super) schema: SchemaRef,
    /// `None` after the last.
    pieces: Option<ByteStream>,
    piece: Buffer,
    decoder: StreamDecoder,
    /// Was read to learn the schema.
    first: Option<RecordBatch>,
}

impl SpooledRows {
    pub(super) async fn open(spool: &Spool) -> DfResult<Self> {
        let (schema, pieces) = (Arc::new(Schema::empty()), Some(spool.read()?));
        let mut rows = Self { schema, pieces, piece: Buffer::default(), decoder: StreamDecoder::new(), first: None };
        rows.first = rows.decode().await?;
        if let Some(schema) = rows.decoder.schema() {
            rows.schema = schema;
        }
        Ok(rows)
    }

    /// Removes a key from the schema's metadata, and returns whether it was there.
    pub(super) fn remove_metadata(&mut self, key: &str) -> bool {
        Arc::make_mut(&mut self.schema).metadata.remove(key).is_some()
    }

    pub(super) async fn next(&mut self) -> DfResult<Option<RecordBatch>> {
        let batch = if self.first.is_some() { self.first.take() } else { self.decode().await? };
        let Some((_, columns, rows)) = batch.map(RecordBatch::into_parts) else { return Ok(None) };
        let options = RecordBatchOptions::new().with_row_count(Some(rows));
        Ok(Some(RecordBatch::try_new_with_options(Arc::clone(&self.schema), columns, &options)?))
    }

    async fn decode(&mut self) -> DfResult<Option<RecordBatch>> {
        while let Some(pieces) = &mut self.pieces {
            if self.piece.is_empty() {
                match pieces.try_next().await.map_err(external)? {
                    Some(piece) => self.piece = Buffer::from(piece),
                    None => self.pieces = None,
                }
            } else if let Some(batch) = self.decoder.decode(&mut self.piece)? {
                return Ok(Some(batch));
            }
        }
        Ok(None)
    }
}
