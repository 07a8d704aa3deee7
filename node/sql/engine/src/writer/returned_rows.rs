//! Gathers the rows that a write changes, for `RETURNING`.

use std::sync::Arc;

use arrow::array::{ArrayRef, BinaryArray, RecordBatch};
use arrow::compute::filter_record_batch;
use arrow::datatypes::{DataType, Field, Schema, SchemaRef};
use arrow::ipc::writer::StreamWriter;
use bytes::Bytes;
use datafusion::common::Result as DfResult;
use shoal_arrow::error::external;
use shoal_sql::{RowAction, Session};
use shoal_types::Error;

use super::FileLayout;
use super::files::{actions_of, is_among};
use crate::session::values::assign::conform;
use crate::session::values::text_length::pad;

/// They are one value of the answer.
const BYTES_MAX: usize = 16 << 20;

pub(super) struct ReturnedRows {
    schema: SchemaRef,
    stream: StreamWriter<Vec<u8>>,
}

impl ReturnedRows {
    pub(super) fn new(schema: &SchemaRef) -> DfResult<Self> {
        Ok(Self { schema: Arc::clone(schema), stream: StreamWriter::try_new(Vec::new(), schema)? })
    }

    /// Takes rows of the write's query.
    pub(super) fn take_changes(&mut self, rows: &RecordBatch, layout: &FileLayout) -> DfResult<()> {
        let is_change =
            is_among(&actions_of(rows, layout.action)?, &[RowAction::Insert, RowAction::Update, RowAction::Delete]);
        let changed = conform(&filter_record_batch(rows, &is_change)?, &layout.sources, &self.schema)?;
        self.push(&pad(changed, &layout.padded_lengths)?)
    }

    pub(super) fn push(&mut self, rows: &RecordBatch) -> DfResult<()> {
        if rows.num_rows() > 0 {
            self.stream.write(rows)?;
        }
        if self.stream.get_ref().len() > BYTES_MAX {
            let what = format!("RETURNING takes at most {} MiB of changed rows; nothing was changed", BYTES_MAX >> 20);
            return Err(external(Error::invalid(what, "leave it out, and read the rows with a query")));
        }
        Ok(())
    }

    pub(super) fn finish(self) -> DfResult<Bytes> {
        Ok(self.stream.into_inner()?.into())
    }

    pub(super) fn add_to(self, summary: &RecordBatch) -> DfResult<RecordBatch> {
        let rows: ArrayRef = Arc::new(BinaryArray::from_iter_values([self.finish()?]));
        Ok(RecordBatch::try_new(with_returned_rows(summary.schema_ref()), [summary.columns(), &[rows]].concat())?)
    }
}

pub(super) fn with_returned_rows(summary: &Schema) -> SchemaRef {
    let rows = Arc::new(Field::new(Session::RETURNED_ROWS, DataType::Binary, true));
    Arc::new(Schema::new([&summary.fields()[..], &[rows]].concat()))
}
