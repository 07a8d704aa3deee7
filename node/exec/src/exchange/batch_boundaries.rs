//! Gives a consumer the same batches, however they came to it.
//!
//! Floats are added batch by batch, so the borders between batches are a part
//! of the answer. A batch is split when it is too large for a frame, or when
//! memory runs short before it is full. The producer notes the rows of each
//! batch, and the consumer puts the parts together again.

use std::collections::HashMap;
use std::sync::Arc;

use arrow::array::RecordBatch;
use arrow::compute::concat_batches;
use arrow::datatypes::{Schema, SchemaRef};
use shoal_types::{Error, Result};

/// The key in a schema's metadata under which the rows of each batch travel.
const BATCH_ROWS_KEY: &str = "shoal:batch_rows";

/// The schema with which a bucket of such batches is sent.
pub(super) fn announcing(schema: &Schema, batch_rows: &[usize]) -> SchemaRef {
    let rows: Vec<String> = batch_rows.iter().map(usize::to_string).collect();
    let metadata = HashMap::from([(BATCH_ROWS_KEY.to_owned(), rows.join(" "))]);
    Arc::new(Schema::new_with_metadata(schema.fields().clone(), metadata))
}

/// Puts the parts of a bucket's batches together.
pub(super) struct BatchBoundaries {
    batch_rows: std::vec::IntoIter<usize>,
    parts: Vec<RecordBatch>,
}

impl BatchBoundaries {
    /// Those of a bucket that was sent with this schema.
    pub(super) fn announced(schema: &Schema) -> Self {
        let words = schema.metadata().get(BATCH_ROWS_KEY).into_iter().flat_map(|rows| rows.split(' '));
        let batch_rows: Vec<usize> = words.map_while(|rows| rows.parse().ok()).collect();
        Self { batch_rows: batch_rows.into_iter(), parts: Vec::new() }
    }

    /// Takes a part; gives the batch that it completes.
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
