//! Gives a consumer the same batches, whether they were in memory, spilled or sent.
//!
//! Floats are added batch by batch, so batch boundaries affect the answer. A batch is split when it is too large for
//! a frame, or when memory runs short before it is full. The producer records each batch's row count, and the
//! consumer reassembles the parts.

use std::collections::HashMap;
use std::sync::Arc;

use arrow::array::RecordBatch;
use arrow::compute::concat_batches;
use arrow::datatypes::{Schema, SchemaRef};
use shoal_types::{Error, Result};

/// The schema metadata key that carries the row count of each batch.
const BATCH_ROWS_KEY: &str = "shoal:batch_rows";

/// Returns the schema with the row count of each batch in its metadata.
pub(super) fn with_batch_rows(schema: &Schema, batch_rows: &[usize]) -> SchemaRef {
    let rows: Vec<String> = batch_rows.iter().map(usize::to_string).collect();
    let metadata = HashMap::from([(BATCH_ROWS_KEY.to_owned(), rows.join(" "))]);
    Arc::new(Schema::new_with_metadata(schema.fields().clone(), metadata))
}

/// Reassembles a bucket's batches from their parts.
pub(super) struct BatchBoundaries {
    batch_rows: std::vec::IntoIter<usize>,
    parts: Vec<RecordBatch>,
}

impl BatchBoundaries {
    /// Reads the boundaries from the schema that a bucket was sent with.
    pub(super) fn from_schema(schema: &Schema) -> Self {
        let words = schema.metadata().get(BATCH_ROWS_KEY).into_iter().flat_map(|rows| rows.split(' '));
        let batch_rows: Vec<usize> = words.map_while(|rows| rows.parse().ok()).collect();
        Self { batch_rows: batch_rows.into_iter(), parts: Vec::new() }
    }

    /// Adds a part, and returns the batch if it is now complete.
    pub(super) fn push(&mut self, part: RecordBatch, schema: &SchemaRef) -> Result<Option<RecordBatch>> {
        let bad = |what: String| Error::BadFrame { what };
        self.parts.push(part);
        let rows: usize = self.parts.iter().map(RecordBatch::num_rows).sum();
        if self.batch_rows.as_slice().first().is_some_and(|whole| rows < *whole) {
            return Ok(None);
        }
        if self.batch_rows.next() != Some(rows) || self.parts[0].num_columns() != schema.fields().len() {
            return Err(bad("an exchange has other batches than it announced".into()));
        }
        // A single part is not copied.
        let batch = concat_batches(schema, &std::mem::take(&mut self.parts));
        batch.map(Some).map_err(|error| bad(format!("an exchange of another schema: {error}")))
    }
}
